import { expect, it } from 'vitest'
import { tableLimits } from '../../../../wire/tables.ts'
import { errorWith } from '../../../support/client/table/setup.ts'
import { TimedWorld } from './timed-world.ts'

it('holds the maximum number of leases, and after a restart ends them in bounded commands', async () => {
  const { leasesMax, leasesPerPrincipalMax } = tableLimits
  const world = new TimedWorld()
  const grant = (id: number, owner: string) =>
    world.leases.apply({ type: 'grantLease', id: `${id}`, ttlMs: 2000, owner, token: null })
  for (let i = 0; i < leasesMax; i++) grant(i, `User:${Math.floor(i / leasesPerPrincipalMax)}`)
  expect(world.grant('x', 2000, 'User:0')).toMatchObject(
    errorWith('LIMIT_EXCEEDED', 'leasesPerPrincipalMax'),
  )
  expect(world.grant('x', 2000, 'User:new')).toMatchObject(errorWith('LIMIT_EXCEEDED', 'leasesMax'))
  await world.restart()
  await world.runUntil(2200)
  const sizes = world.proposed.flatMap(command =>
    'leases' in command ? command.leases.length : [],
  )
  expect([world.leases.size, sizes.length, Math.max(...sizes)]).toEqual([0, 200, 500])
})
