// The hooks' types. `tsc -b` checks this file; it never runs.

import { expectTypeOf } from 'vitest'
import { z } from 'zod'
import { type Client, type ReadClient, topic } from '../../../client/index.ts'
import {
  LogloomProvider,
  LogloomReaderProvider,
  type RecordsResult,
  type RowsResult,
  useClient,
  useRecords,
  useRows,
  useStatus,
} from '../../../client/react/index.ts'

interface Order {
  readonly total: number
}

export function useTypes(name: string | undefined, client: Client, reader: ReadClient): void {
  const orders = topic<Order>('orders')
  const lengths = topic('lengths', z.string().transform(Number))

  expectTypeOf(useRecords(name)).toEqualTypeOf<RecordsResult<string>>()
  expectTypeOf(useRecords(name ? orders : null)).toEqualTypeOf<RecordsResult<Order>>()
  expectTypeOf(useRecords(lengths, { last: 1 })).toEqualTypeOf<RecordsResult<number>>()
  expectTypeOf(useRecords(name, { as: 'json' })).toEqualTypeOf<RecordsResult<unknown>>()
  expectTypeOf(useRecords<Order>(name, { as: 'json' })).toEqualTypeOf<RecordsResult<Order>>()
  expectTypeOf(useRecords(name, { as: 'bytes' })).toEqualTypeOf<RecordsResult<Uint8Array>>()
  // @ts-expect-error: text is not an Order.
  useRecords<Order>('orders')

  expectTypeOf(useRows(name, { key: name })).toEqualTypeOf<RowsResult<string>>()
  expectTypeOf(useRows(orders, { prefix: 'a' })).toEqualTypeOf<RowsResult<Order>>()
  expectTypeOf(useRows<Order>(name, { as: 'json' })).toEqualTypeOf<RowsResult<Order>>()
  // @ts-expect-error: a typed topic has its own codec.
  useRows(orders, { as: 'bytes' })

  expectTypeOf(useClient()).toEqualTypeOf<Client | undefined>()
  const status = useStatus()
  if (status.type === 'throttled') expectTypeOf(status.throttleMs).toBeNumber()

  LogloomReaderProvider({ client: reader })
  // @ts-expect-error: it needs the full client.
  LogloomProvider({ client: reader })
  // @ts-expect-error: it takes one of the two.
  LogloomProvider({ client, url: 'localhost' })
}
