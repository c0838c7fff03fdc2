import { describe, expect, it } from 'vitest'
import { plantedBugs } from '../simulation/mutations/bugs.ts'
import { mutate } from '../simulation/mutations/plant.ts'

describe('planted bugs', () => {
  it.each(plantedBugs.map(bug => [bug.name, bug] as const))(
    '"%s" can still be planted: its text occurs once',
    async (_, bug) => {
      expect(await mutate(bug)).toContain(bug.replace)
    },
  )

  it('with a text that is gone are an error, not a bug that was found', async () => {
    const stale = {
      name: 'stale',
      file: 'loglets/striped/stripe-map.ts',
      find: 'no such text',
      replace: '',
      scenario: 'log',
    } as const
    await expect(mutate(stale)).rejects.toThrow('occurs 0 times')
  })
})
