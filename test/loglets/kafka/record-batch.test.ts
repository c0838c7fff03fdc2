// Batches with a valid checksum whose records do not match their lengths.

import { expect, it } from 'vitest'
import { decodeBatches, encodeBatch } from '../../../loglets/kafka/record-batch.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { at, kafkaHeaderBytes } from '../../../wire/kafka/kafka-batch.ts'

it.each([
  ['a record that ends after the batch', 0, 100],
  ['a record with a negative length', 0, 1],
  ['a value that ends after its record', 5, 100],
])('rejects %s', async (_, index, varint) => {
  const batch = Buffer.concat(encodeBatch([[Buffer.from('abc')]], 0))
  batch[kafkaHeaderBytes + index] = varint
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
  await expect(decodeBatches(batch)).rejects.toThrow('record 0 has an invalid length')
})
