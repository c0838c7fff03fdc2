// A long test, because each warning is logged once per process, and quick tests share theirs.

import { expect, it, onTestFinished, vi } from 'vitest'
import type { Client } from '../../client/index.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client } = useMemoryBroker()

type Call = (client: Client, selector: object) => Promise<unknown>

async function count(items: AsyncIterable<unknown>): Promise<number> {
  let total = 0
  for await (const _ of items) total++
  return total
}

const read: Call = (one, selector) =>
  count(one.read('t', { from: 'beginning', until: 'end', ...selector }))
const reset: Call = (one, selector) =>
  one.admin().resetOffsets('g', { to: 'end', dryRun: true, ...selector })

it.each<[string, string, Call]>([
  ['read', 'key', read],
  ['read', 'keyPrefix', read],
  ['read', 'headers', read],
  ['read', 'partition', read],
  ['table.list', 'prefix', (one, selector) => count(one.table('t').list(selector))],
  [
    'table.watch',
    'prefix',
    async (one, selector) => (await one.table('t').watch(selector).next()).value?.changes,
  ],
  [
    'tx.list',
    'prefix',
    (one, selector) => one.transaction(tx => count(tx.list(one.table('t'), selector))),
  ],
  [
    'listStreams',
    'prefix',
    (one, selector) => count(one.admin().listStreams(...(Object.values(selector) as []))),
  ],
  ['resetOffsets', 'topics', reset],
  ['resetOffsets', 'partitions', reset],
  ['deleteAcls', 'principal', (one, selector) => one.admin().deleteAcls(selector)],
])(
  '%s warns once if %s is undefined, and returns the same as without it',
  async (call, name, run) => {
    const one = await client()
    await one.admin().createTable('t')
    await one.table('t').put('ann', 'private')
    await one.admin().resetOffsets('g', { to: 'beginning', topics: ['t'] })
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const expected = await run(one, {})
    expect(warn).not.toHaveBeenCalled()
    const selector = { [name]: undefined }
    expect([await run(one, selector), await run(one, selector)]).toEqual([expected, expected])
    expect(warn.mock.calls.map(([text]) => text)).toEqual([
      expect.stringContaining(`${call}: ${name} is undefined`),
    ])
  },
)

it('a read with an undefined header value or a null key fails', async () => {
  const one = await client()
  await one.admin().createTopic('t')
  for (const selector of [{ headers: { user: undefined } }, { key: null }]) {
    await expect(read(one, selector)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  }
})
