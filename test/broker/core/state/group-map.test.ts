import { expect, it } from 'vitest'
import { longGroupNamesLengthMax } from '../../../../broker/core/state/groups/group-map.ts'
import { GroupWorld } from './group-world.ts'

it('limits the total length of long group names, also after a restart', async () => {
  const world = new GroupWorld()
  const length = 32_000
  const nameOf = (n: number): string => String(n).padEnd(length, 'x')
  const create = (group: string) => world.run({ type: 'resetOffsets', group, offsets: [] })[0]
  const count = longGroupNamesLengthMax / length
  for (let n = 0; n < count; n++) expect(create(nameOf(n))?.ok).toBe(true)
  await world.restart()
  expect(create(nameOf(count))).toMatchObject({ code: 'LIMIT_EXCEEDED' })
  expect(create(nameOf(0))?.ok).toBe(true)
  expect(create('x'.repeat(249))?.ok).toBe(true)
  world.run({ type: 'deleteGroup', group: nameOf(0) })
  expect(create(nameOf(count))?.ok).toBe(true)
})
