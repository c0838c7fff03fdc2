// An end user's gzip batch is accepted only if browsers can decompress it.

import { crc32, gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { batchHeaderBytes, encodeBatch, withBody } from '../../../wire/batches/batch.ts'
import { application } from '../../support/broker/core/security/end-users.ts'

const join = (...parts: readonly (Uint8Array | string | readonly number[])[]): Buffer =>
  Buffer.concat(parts.map(part => Buffer.from(part as string)))

/** A member with each optional field of RFC 1952. */
function withFields(member: Buffer): Buffer {
  const header = join(member.subarray(0, 10), [2, 0, 7, 0], 'name\0', 'comment\0')
  header[3] = 0b11110
  const crc = crc32(header)
  return join(header, [crc & 0xff, (crc >> 8) & 0xff], member.subarray(10))
}

it.each([100, 3_000_000])('accepts exactly one member, of %i bytes', async length => {
  const { broker, dial, mint } = await application()
  const [ann, backend] = [await dial(await mint('ann')), await dial(broker.adminToken)]
  const plain = encodeBatch([{ key: 'ann', value: 'x'.repeat(length) }], { now: Date.now() })
  const raw = plain.subarray(batchHeaderBytes)
  const request = (body: Uint8Array) => ({
    topic: 't',
    partition: 0,
    batch: withBody(plain, body, 'gzip'),
  })
  const member = gzipSync(raw)
  for (const body of [member, withFields(member), gzipSync(raw, { level: 1 })])
    await ann.call('produce', request(body))
  for (const body of [
    join(member, [0]),
    join(member, [0], member.subarray(-8)),
    join(gzipSync(''), member),
    join(member, gzipSync('')),
    join(gzipSync(raw.subarray(0, 50)), gzipSync(raw.subarray(50))),
  ]) {
    expect(await ann.errorOf('produce', request(body))).toMatchObject({
      code: 'BATCH_CORRUPT',
      message: expect.stringContaining('send only one member'),
    })
    await backend.call('produce', request(body))
  }
})
