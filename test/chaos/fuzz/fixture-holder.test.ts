// A fixture is closed and recreated after a number of inputs, and only if it exists.

import { expect, it } from 'vitest'
import { FixtureHolder } from './fixture-holder.ts'

it('replaces a fixture after its input limit, and closes each one once', async () => {
  const events: string[] = []
  let opened = 0
  const holder = new FixtureHolder(() => {
    const name = `w${++opened}`
    return Promise.resolve({
      name,
      give: (input: Uint8Array) => events.push(`${name} ${input[0]}`) > 0,
      close: async () => void events.push(`${name} closed`),
    })
  }, 2)
  const checked: string[] = []
  const { run, check, close } = holder.target(({ name }) => void checked.push(name))
  await check?.()
  await close()
  for (let i = 0; i < 5; i++) {
    expect(await run(Uint8Array.of(i))).toBe(true)
    await check?.()
  }
  await close()
  expect(events.join()).toBe('w1 0,w1 1,w1 closed,w2 2,w2 3,w2 closed,w3 4,w3 closed')
  expect(checked.join()).toBe('w1,w1,w2,w2,w3')
})
