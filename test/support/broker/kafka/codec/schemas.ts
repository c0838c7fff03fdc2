// All message schemas, discovered from their files so that new ones are tested automatically.

import { readdirSync } from 'node:fs'
import type { Api } from '../../../../../wire/kafka/codec/api.ts'
import type { Type } from '../../../../../wire/kafka/codec/types.ts'

/** Untyped, because tests generate the values at run time. */
export type AnyType = Type<unknown, unknown>
export interface AnyApi extends Omit<Api<unknown, unknown>, 'request' | 'response'> {
  readonly request: AnyType
  readonly response: AnyType
}

const folder = new URL('../../../../../wire/kafka/messages/', import.meta.url)

export const apis: readonly AnyApi[] = (
  await Promise.all(
    readdirSync(folder)
      .filter(file => /^[\w-]+\.[jt]s$/.test(file))
      .map(async file => {
        const exported = (await import(new URL(file, folder).href)) as object
        return Object.values(exported).filter(isApi)
      }),
  )
)
  .flat()
  .sort((a, b) => a.key - b.key)

function isApi(value: unknown): value is AnyApi {
  return typeof value === 'object' && value !== null && 'flexibleFrom' in value
}

export function versionsOf({ versions: [first, last] }: AnyApi): readonly number[] {
  return Array.from({ length: last - first + 1 }, (_, i) => first + i)
}

export function apiOf(key: number): AnyApi | undefined {
  return apis.find(api => api.key === key)
}
