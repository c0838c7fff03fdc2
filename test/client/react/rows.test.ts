import { describe, expect, it } from 'vitest'
import { topic } from '../../../client/index.ts'
import {
  type RowsOptions,
  type RowsResult,
  useRecords,
  useRows,
  useStream,
} from '../../../client/react/index.ts'
import { mount, newName, probe, World } from './setup.ts'

const world = new World()
const { provide } = world

const keys = ({ rows }: RowsResult<unknown>) => rows.map(({ key }) => key)
const isLoaded = ({ isLoading }: RowsResult<unknown>) => !isLoading

async function tableWith(...rowKeys: readonly string[]) {
  const table = world.client.table<number>(newName(), { as: 'json' })
  await world.client.admin().createTable(table.name)
  await Promise.all(rowKeys.map(key => table.put(key, 0)))
  return table
}

it('the hooks wait for an asynchronous codec', async () => {
  const { name } = await tableWith('a')
  const typed = topic(name, {
    serialize: async (value: { n: number }) => String(value.n),
    deserialize: async bytes => ({ n: Number(bytes.toString()) }),
  })
  const stream = world.client.stream(name, { as: typed })
  await stream.create()
  await stream.append({ n: 0 })
  const hook = probe(() => [
    useRows(typed).rows[0]?.value.n,
    useRecords(typed).records[0]?.value?.n,
    useStream(name, { as: typed }).values[0]?.n,
  ])
  mount(provide(hook.element()))
  expect(await hook.until(values => !values.includes(undefined))).toEqual([0, 0, 0])
})

describe('useRows', () => {
  it('follows the rows of a prefix in key order, with one watch for all components', async () => {
    const table = await tableWith('a/2', 'a/3', 'b/1')
    const useHook = () => useRows<number>(table.name, { as: 'json', prefix: 'a/' })
    const [one, two] = [probe(useHook), probe(useHook)]
    const root = mount(provide(one.element(), two.element()))
    const before = await one.until(isLoaded)
    await world.client.transaction(tx => {
      tx.put(table, 'a/1', 1)
      tx.delete(table, 'a/3')
    })
    const after = await two.until(({ rows }) => rows[0]?.value === 1)
    expect([keys(before), keys(after)]).toEqual([
      ['a/2', 'a/3'],
      ['a/1', 'a/2'],
    ])
    expect(after.rows[1]).toBe(before.rows[0])
    await world.expectSubscriptions([1])
    root.render(provide())
    await world.expectSubscriptions([0])
  })

  it('selects a range or a key, and nothing while the key is undefined', async () => {
    const { name } = await tableWith('a', 'b', 'c', 'd')
    const hook = probe((options: RowsOptions) => useRows(name, options))
    const root = mount(provide(hook.element({ from: 'b', to: 'd' })))
    expect(keys(await hook.until(isLoaded))).toEqual(['b', 'c'])
    root.render(provide(hook.element({ key: 'd' })))
    expect(keys(await hook.until(isLoaded))).toEqual(['d'])
    root.render(provide(hook.element({ key: undefined })))
    expect(hook.results.at(-1)).toMatchObject({ rows: [], isLoading: false })
    await world.expectSubscriptions([0])
  })

  it('fails above maxRows, keeps the last complete state, and recovers on retry', async () => {
    const table = await tableWith('a', 'b')
    const hook = probe(() => useRows(table.name, { maxRows: 2 }))
    mount(provide(hook.element()))
    await hook.until(isLoaded)
    await table.put('c', 0)
    const failed = await hook.until(({ error }) => error)
    expect(failed.error).toMatchObject({ code: 'LIMIT_EXCEEDED', details: { limit: 2, actual: 3 } })
    expect(keys(failed)).toEqual(['a', 'b'])
    await world.expectSubscriptions([0])
    await table.delete('a')
    failed.retry()
    expect(keys(await hook.until(result => isLoaded(result) && !result.error))).toEqual(['b', 'c'])
  })

  it('stops loading a table that is larger than maxRows', async () => {
    const table = await tableWith()
    const large = world.client.table(table.name)
    const value = 'x'.repeat(200_000)
    await Promise.all(Array.from({ length: 20 }, (_, i) => large.put(`${i}`, value)))
    const hook = probe(() => useRows(table.name, { maxRows: 2 }))
    mount(provide(hook.element()))
    const { error, rows } = await hook.until(isLoaded)
    expect([error?.code, rows]).toEqual(['LIMIT_EXCEEDED', []])
    expect(error?.details['actual']).toBeLessThan(20)
  })

  it('reports a missing table', async () => {
    const hook = probe(() => useRows('missing'))
    mount(provide(hook.element()))
    expect((await hook.until(isLoaded)).error?.code).toBe('UNKNOWN_TOPIC')
  })
})
