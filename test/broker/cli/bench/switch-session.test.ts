// A session undoes its own switches and no others, whatever happens to its requests.

import { afterEach, beforeEach, expect, it } from 'vitest'
import { type SwitchAdmin, SwitchSession } from '../../../../broker/cli/bench/switch-session.ts'
import { undoing } from '../../../../broker/cli/bench/trial.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Admin, type Client, connect, LogloomError } from '../../../../client/index.ts'

const tried = 'striped:2:memory'
let broker: RunningBroker
let client: Client
let admin: Admin

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  admin = client.admin()
})

afterEach(async () => {
  await client.close()
  await broker.close()
})

const specs = async (): Promise<readonly string[]> =>
  (await admin.describeLog()).segments.map(({ spec }) => spec)

/** A session whose first switch request goes through `first`. */
function sessionWith(
  first: (send: () => Promise<unknown>) => Promise<unknown>,
): Promise<SwitchSession> {
  let isFirst = true
  const faulty: SwitchAdmin = {
    describeLog: options => admin.describeLog(options),
    switchLog: (spec, options) => {
      const send = (): ReturnType<Admin['switchLog']> => admin.switchLog(spec, options)
      if (!isFirst) return send()
      isFirst = false
      return first(send) as ReturnType<typeof send>
    },
  }
  return SwitchSession.start(faulty)
}

const fail = (code: 'OUTCOME_UNKNOWN' | 'INTERNAL'): Promise<never> =>
  Promise.reject(new LogloomError(code, 'planted'))

it('switches back after a seal, also one that races with its switch', async () => {
  const session = await sessionWith(send => admin.sealLog().then(send))
  expect(await session.switchTo(tried)).toMatchObject({ index: 2 })
  await admin.sealLog()
  await session.restore()
  expect(await specs()).toEqual(['memory', 'memory', tried, tried, 'memory'])
})

it.each(['striped:3:memory', tried])("leaves another operator's switch to %s", async spec => {
  const session = await SwitchSession.start(admin)
  await session.switchTo(tried)
  await admin.switchLog(spec)
  expect(await session.restore()).toBeUndefined()
  expect(session.supersededBy).toBe(spec)
  expect(await specs()).toEqual(['memory', tried, spec])
})

it('does not take the same switch by another operator for its own', async () => {
  const session = await sessionWith(send => admin.switchLog(tried).then(send))
  expect(await session.switchTo(tried)).toBeUndefined()
  await session.restore()
  expect(await specs()).toEqual(['memory', tried])
})

it.each([
  ['request', () => fail('OUTCOME_UNKNOWN')],
  ['response', (send: () => Promise<unknown>) => send().then(() => fail('OUTCOME_UNKNOWN'))],
])('switches once if the %s is lost', async (_, first) => {
  const session = await sessionWith(first)
  expect(await session.switchTo(tried)).toMatchObject({ index: 1 })
  await session.restore()
  expect(await specs()).toEqual(['memory', tried, 'memory'])
})

it('undoes a switch that happened although it failed', async () => {
  const session = await sessionWith(send => send().then(() => fail('INTERNAL')))
  const work = (): Promise<boolean> => session.switchTo(tried).then(() => true)
  await expect(undoing(session, work)).rejects.toMatchObject({ code: 'INTERNAL' })
  expect(await specs()).toEqual(['memory', tried, 'memory'])
})

it('changes nothing for an invalid spec or a check', async () => {
  const session = await SwitchSession.start(admin)
  await expect(session.switchTo('nonsense')).rejects.toMatchObject({ code: 'INVALID_SPEC' })
  await expect(admin.checkSwitch('file,sync=1ms')).rejects.toMatchObject({ code: 'INVALID_SPEC' })
  expect(await admin.checkSwitch(tried)).toMatchObject({ from: 'memory', to: tried, weaker: [] })
  await session.restore()
  expect(await specs()).toEqual(['memory'])
})
