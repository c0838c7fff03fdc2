import { expect, it } from 'vitest'
import { assert } from '../../wire/assert.ts'
import { LogloomError } from '../../wire/errors.ts'
import { Strict } from './strict.ts'
import { World } from './world.ts'

async function run(main: (strict: Strict) => unknown): Promise<readonly string[]> {
  const world = new World(1)
  const states: string[] = []
  await world.run(async () => {
    await main(new Strict(world, state => states.push(state)))
  }, 1000)
  return states
}

it('counts a listed error', async () => {
  const write = () => Promise.reject(new LogloomError('THROTTLED', ''))
  expect(await run(strict => strict.call('write', ['THROTTLED'], write))).toEqual([
    'write THROTTLED',
  ])
})

it.each([
  ['another code', new LogloomError('INTERNAL', '')],
  ['no code', new Error('')],
  ['a bug as its cause', new LogloomError('THROTTLED', '', {}, { cause: new TypeError('') })],
])('fails the seed at an error with %s, even if the caller ignores it', async (_, error) => {
  const main = (strict: Strict) =>
    Promise.allSettled([strict.call('write', ['THROTTLED'], () => Promise.reject(error))])
  await expect(run(main)).rejects.toThrow('write got the unexpected')
})

it.each([
  [{ code: 'INTERNAL' }, 'a job failed'],
  [{}, 'a job failed'],
  [{ code: 'THROTTLED' }, 'another line'],
])('fails the seed at the log line %o %s', async (fields, message) => {
  const main = (strict: Strict) => strict.logger({ 'a job': ['THROTTLED'] }).warn(fields, message)
  await expect(run(main)).rejects.toThrow(message)
})

it('fails the seed at an assertion, even if the product catches it', async () => {
  const attempt = async (): Promise<void> => assert(false, 'an invariant')
  await expect(run(() => Promise.allSettled([attempt()]))).rejects.toThrow('an invariant')
})

it('fails the seed without progress', async () => {
  const message = 'read: not finished within 100'
  const never = new Promise(() => {})
  await expect(run(strict => strict.within('read', 100, never))).rejects.toThrow(message)
  await expect(run(strict => strict.until('read', 100, () => false))).rejects.toThrow(message)
})
