// Long chains of shared types and wide unions are compared without the call stack, and in bounded steps.

import { expect, it } from 'vitest'
import type { SchemaSource } from '../../../../../broker/core/schemas/registry-client.ts'
import {
  canonicalText,
  incompatibilities,
} from '../../../../../broker/core/schemas/worker/registry/formats.ts'
import { sourceOf } from '../../../../support/broker/core/schemas/source.ts'

const length = 5000
const times = <T>(make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i))

/** Each type has two fields of the previous one, so there are 2^5000 paths to the leaf. */
const chains: Readonly<Record<string, (isText: boolean) => SchemaSource>> = {
  Avro: isText => {
    const types = times(i => {
      const type = i > 0 ? `T${i - 1}` : isText ? 'string' : 'int'
      return { type: 'record', name: `T${i}`, fields: ['a', 'b'].map(name => ({ name, type })) }
    })
    return sourceOf(
      'AVRO',
      types.toReversed().map(({ name }) => name),
      { types },
    )
  },
  Protobuf: isText => {
    const types = times(i => {
      const type = i > 0 ? `T${i - 1}` : isText ? 'string' : 'int32'
      return `message T${i} { ${type} a = 1; ${type} b = 2; }`
    })
    return sourceOf('PROTOBUF', `syntax = "proto3"; ${types.join(' ')}`)
  },
  'JSON Schema': isText => {
    const types = times(i => {
      const type = i > 0 ? { $ref: `#/types/${i - 1}` } : { type: isText ? 'string' : 'integer' }
      return { properties: { a: type, b: type } }
    })
    return sourceOf('JSON', { $ref: `#/types/${length - 1}`, types })
  },
}

it.each(Object.entries(chains))('compares a chain of 5,000 types in %s', (_, chain) => {
  expect(canonicalText(chain(true), true)).not.toBe('')
  expect(incompatibilities(chain(true), chain(true))).toEqual([])
  const reasons = incompatibilities(chain(true), chain(false))
  expect(reasons[0]).toContain('string')
  expect(reasons.length).toBeLessThanOrEqual(20)
  expect(reasons.join().length).toBeLessThan(10_000)
})

it('compares wide unions that keep their order, and limits the steps otherwise', () => {
  const values = times(i => ({ const: i }))
  const union = (oneOf: readonly object[]): SchemaSource => sourceOf('JSON', { oneOf })
  expect(incompatibilities(union(values), union(values.slice(1)))).toEqual([])
  expect(incompatibilities(union(values.slice(1)), union(values))).toHaveLength(1)
  expect(() => incompatibilities(union(values.toReversed()), union(values))).toThrow('stepsMax')
})
