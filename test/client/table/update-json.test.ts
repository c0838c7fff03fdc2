// A read-modify-write of a JSON row changes nothing that its function does not, even if its codec rounds numbers.
//
// Areas: broker/applications/tables

import { expect, it } from 'vitest'
import { z } from 'zod'
import { topic } from '../../../client/index.ts'
import { errorWith } from '../../support/client/table/setup.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()

const roundingCodec = {
  serialize: (value: unknown) => JSON.stringify(value),
  deserialize: (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()) as { n: number },
}

async function rowWith(id: string) {
  const one = await client()
  await one.admin().createTable('t')
  const text = one.table('t')
  await text.put('k', `{"id":${id},"n":1}`)
  return { one, text, json: one.table(topic<{ id?: unknown; n: number }>('t', roundingCodec)) }
}

it.each(['1234567890123456789', '1234567890123456768', '0.12345678901234567891'])(
  'rejects a write that would round %s',
  async id => {
    const { one, text, json } = await rowWith(id)
    const error = errorWith('INVALID_REQUEST', id)
    await expect(json.update('k', row => ({ ...row, n: 2 }))).rejects.toMatchObject(error)
    const changed = one.transaction(async tx =>
      tx.put(json, 'k', { ...(await tx.get(json, 'k'))?.value, n: 2 }),
    )
    await expect(changed).rejects.toMatchObject(error)
    expect((await text.get('k'))?.value).toContain(id)
  },
)

it.each([
  '9007199254740991',
  '0.30000000000000004',
  '0.10000000000000001',
  '1.5000000000000000',
  '1e300',
  '"1234567890123456789"',
])('accepts %s', async id => {
  const { json } = await rowWith(id)
  expect((await json.update('k', row => ({ ...row, n: 2 })))?.value).toEqual({
    id: JSON.parse(id),
    n: 2,
  })
})

it('accepts a value without the number', async () => {
  const { json } = await rowWith('1234567890123456789')
  expect((await json.update('k', () => ({ n: 2 })))?.value).toEqual({ n: 2 })
})

it('returns the stored value if the function changes it in place and returns nothing', async () => {
  const { json } = await rowWith('1')
  const updated = await json.update('k', row => void Object.assign(row ?? {}, { n: 2 }))
  expect(updated?.value).toEqual({ id: 1, n: 1 })
})

it('keeps the fields that a schema does not know, but not those that the update removes', async () => {
  const { one, text } = await rowWith('1')
  const item = z.object({ n: z.number() })
  const known = z.object({
    n: z.number(),
    note: z.string().optional(),
    inner: item,
    list: z.array(item),
  })
  const hidden = '{"n":1,"id":1234567890123456789}'
  await text.put('k', `{"n":1,"note":"a","inner":${hidden},"list":[${hidden}],"phone":"5"}`)
  await one
    .table(topic('t', known))
    .update('k', row => ({ n: 2, inner: { n: 1 }, list: [...(row?.list ?? []), { n: 3 }] }))
  expect((await text.get('k'))?.value).toBe(
    `{"n":2,"inner":${hidden},"list":[${hidden},{"n":3}],"phone":"5"}`,
  )
})
