// The SDK's types as seen by an application that has installed only the package.

import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { temporaryDirectory } from '../support/test-directory.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))

const program = `
import { connect, connectReader, type Row, type Table, topic } from 'logloom/client'

interface Order { readonly total: number }
const client = await connect('localhost')
const producer = client.producer()
const orders = topic<Order>('orders')
await producer.send(orders, { value: { total: 1 } })
// @ts-expect-error
await producer.send(orders, { value: { total: '1' } })

const options = { topics: 'orders', as: 'json' } as const
for await (const { value } of client.read<Order>('orders', { as: 'json', from: new Date() })) {
  const total: number | undefined = value?.total
  await producer.send('copies', { value })
}
await client.consumer<Order>({ groupId: 'g', ...options }).run(async ({ value }) => {
  await client.transaction(tx => tx.send('copies', { value }))
})
await client.queue<Order>({ group: 'g', ...options }).run(({ value }) => producer.send(orders, { value }))

type Keyed<V> = AsyncIterable<{ readonly key: Uint8Array | null; readonly value: V | null }>
const keyAs = 'bytes'
const binaryKeys: readonly Keyed<Order>[] = [
  client.read<Order>('orders', { as: 'json', keyAs }),
  client.read(orders, { keyAs }),
  client.consumer<Order>({ groupId: 'g', ...options, keyAs }),
  client.consumer({ groupId: 'g', topics: orders, keyAs }),
  client.queue<Order>({ group: 'g', ...options, keyAs }),
  client.queue({ group: 'g', topics: orders, keyAs }),
]
const withText: readonly Keyed<string>[] = [
  client.read('orders', { keyAs }),
  client.consumer({ groupId: 'g', topics: 'orders', keyAs }),
  client.queue({ group: 'g', topics: 'orders', keyAs }),
]

// As it was.
const untyped = client.consumer({ groupId: 'g', ...options })
await untyped.run(({ value }) => {
  const order: unknown = value
  // @ts-expect-error
  const total: number = value.total
})
await client.read(orders).close()
const texts: AsyncIterable<{ readonly value: string | null }> = client.read('orders')
const typed = client.consumer<Order>({ groupId: 'g', topics: orders })
await typed.run(({ value }) => value?.total)

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false
const is = <Expected>() => <Actual>(_: Actual, ...__: Same<Expected, Actual> extends true ? [] : [never]) => {}
// @ts-expect-error
is<Table<unknown>>()(client.table('t'))
is<Table<string, string>>()(client.table('t'))
is<Table<string, Uint8Array>>()(client.table('t', { keyAs }))
is<Table<unknown>>()(client.table('t', { as: 'json' }))
is<Table<Order>>()(client.table<Order>('t', { as: 'json' }))
is<Table<Order, Uint8Array>>()(client.table<Order>('t', { as: 'json', keyAs }))
is<Table<Uint8Array, Uint8Array>>()(client.table('t', { as: 'bytes' }))
is<Table<Uint8Array>>()(client.table('t', { as: 'bytes', keyAs: 'text' }))
is<Table<Order>>()(client.table(orders))
is<Table<Order, Uint8Array>>()(client.table(orders, { keyAs }))
is<Table<string>>()(client.table(orders, { as: 'text' }))
// @ts-expect-error
client.table<Order>('t')
const table = client.table(orders)
is<Row<Order> | undefined>()(await table.get('k'))
for await (const row of table.list({ prefix: 'k' })) is<Row<Order>>()(row)
await client.table<number>('t', { as: 'json' }).update('k', (n = 0) => n + 1)
// @ts-expect-error
await table.put('k', { total: '1' })
// @ts-expect-error
await table.put('k', null)
// @ts-expect-error
await table.get(new Uint8Array(1))
await client.transaction(async tx => {
  const row = await tx.get(table, 'k')
  if (row) is<Order>()(row.value), is<number | undefined>()(row.revision)
  for await (const { key, value } of tx.list(table, { limit: 1 })) tx.put(table, key, value)
  // @ts-expect-error
  tx.put(table, 'k', 'text')
})

const reader = await connectReader('localhost')
await reader[Symbol.asyncDispose]()
`

it.each([
  ['a page', { lib: ['es2022', 'dom'], types: [] }],
  ['a new page', { lib: ['esnext', 'dom'], types: [] }],
  ['a program for Node', { lib: ['es2022'], types: ['node'] }],
])('type-check in %s, including the declarations', async (_, { lib, types }) => {
  const directory = temporaryDirectory()
  const packages = join(directory, 'node_modules')
  const installed = join(packages, 'logloom')
  mkdirSync(join(installed, 'dist'), { recursive: true })
  cpSync(join(root, 'package.json'), join(installed, 'package.json'))
  for (const folder of ['client', 'wire'])
    cpSync(join(root, 'dist', folder), join(installed, 'dist', folder), {
      recursive: true,
      filter: path => !/\.(js|map|tsbuildinfo)$/.test(path),
    })
  if (types.length > 0)
    for (const name of ['@types', 'undici-types'])
      symlinkSync(join(root, 'node_modules', name), join(packages, name))
  const compilerOptions = {
    target: 'es2022',
    module: 'esnext',
    moduleResolution: 'bundler',
    strict: true,
    noEmit: true,
    lib,
    types,
  }
  writeFileSync(
    join(directory, 'tsconfig.json'),
    JSON.stringify({ compilerOptions, files: ['program.ts'] }),
  )
  writeFileSync(join(directory, 'program.ts'), program)
  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  const { stdout } = await promisify(execFile)(process.execPath, [tsc, '-p', directory]).catch(
    (error: { readonly stdout: string }) => error,
  )
  expect(stdout).toBe('')
})
