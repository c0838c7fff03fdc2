// Bodies of `POST /topics/T/records`.
//
// Invariants: one error class; one record per object in the body; JSON values keep their meaning; time is proportional
// to the length.

import { isDeepStrictEqual } from 'node:util'
import { base64In } from '../../../../broker/core/batches/json-record.ts'
import { parseRecords } from '../../../../broker/gateway/http/json-body.ts'
import type { PublishedRecord } from '../../../../broker/service/requests.ts'
import { runSliced } from '../../../../wire/async/time-slice.ts'
import { decodeText } from '../../../../wire/text/text-input.ts'
import type { FuzzRandom } from '../../../support/fuzz/random.ts'
import { must, rejectedWith, type Target } from '../target.ts'

const encoder = new TextEncoder()
const seeds = [
  '{"value":"text"}',
  '{"key":"user-7","value":{"total":42.0,"deep":[1,[2,{"a":null}]]},"headers":{"trace":"a1"},"partition":0,"timestamp":1767225600000}',
  '[{"value":{"base64":"AAH/"}},{"value":null,"key":{"base64":"eA=="}}]',
  '{"value":1}\n{"value":2}\r\n\n{"value":12345678901234567890}',
  '{"value":1,"value":2,"__proto__":{"key":"x"}}',
  ' [ ] ',
]
const pieces = ['{', '}', '[', ']', ',', ':', '"', '\\', '\n', ' ', '"value"', '"key"', '"headers"', '"base64"', '"__proto__"', 'null', '1e400', '-0', '"\\ud800"', '"\\u0061"', '\ufeff', '{"value":1}'] // biome-ignore format: one list

export const httpRecords: Target = {
  name: 'http-records',
  seeds: () => seeds.map(seed => encoder.encode(seed)),
  generate: random => encoder.encode(generated(random)),
  run: async input => {
    let text: string
    let records: readonly PublishedRecord[]
    try {
      text = decodeText(input, 'the body')
      records = await runSliced(parseRecords(Buffer.from(input), 't', 10_000))
    } catch (error) {
      return rejectedWith(error, new Set(['INVALID_REQUEST']))
    }
    const whole = parsed(text)
    if (whole === undefined) return true
    const given = (Array.isArray(whole.value) ? whole.value : [whole.value]) as { value: unknown }[]
    must(given.length === records.length, 'the record count differs')
    for (const [i, { value }] of records.entries()) {
      const wanted = given[i]?.value
      if (wanted === null || base64In(wanted) !== undefined) continue
      const stored = Buffer.from(value as Uint8Array).toString()
      const isSame =
        typeof wanted === 'string'
          ? stored === wanted.toWellFormed()
          : isDeepStrictEqual(parsed(stored)?.value, wanted)
      must(isSame, 'a value differs')
    }
    return true
  },
}

function parsed(text: string): { readonly value: unknown } | undefined {
  try {
    return { value: JSON.parse(text) as unknown }
  } catch {
    return undefined
  }
}

function generated(random: FuzzRandom): string {
  const count = random.below(30)
  const made = Array.from({ length: count }, () => pieces[random.below(pieces.length)]).join('')
  const forms = [made, `{"value":${made}}`, `{"value":${JSON.stringify(made)}}`]
  return forms[random.below(forms.length)] as string
}
