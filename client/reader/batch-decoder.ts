// Decodes batches of both formats for readers, consumers and queues. It is synchronous where it can be, because
// promises and the thread pool cost more than a small batch does.
//
// The broker sends the batches of Kafka producers as stored (protocol.md 6.2). Their parser is loaded with the first
// one, so applications that read none do not download it. A Kafka batch that cannot be decoded here is never skipped.
// The caller reads it again with `stored: false`, and the broker converts it or reports it as lost. That covers code
// that fails to load as well as invalid batches.

import { nextRealLoopIteration } from '#platform'
import { decompressedBytesOf } from '../../wire/batches/batch.ts'
import { decodeBatch, LogloomError } from '../../wire/index.ts'
import { isKafkaBatch } from '../../wire/kafka/batch-format.ts'
import { loadChunk } from '../base/load-chunk.ts'
import { plainBytes } from '../base/plain-bytes.ts'
import type { DecodedBatch, KafkaBatchParser } from './kafka-batch-parser.ts'

/** The stored size of a delivery does not bound its work, so it yields after decompressing this much. */
export const yieldAfterBytes = 1 << 20

let loading: Promise<void> | undefined
let Parser: typeof KafkaBatchParser | undefined

/** Decodes the batches of one delivery, one at a time. */
export class BatchDecoder {
  #kafka: KafkaBatchParser | undefined
  #nativeBytes = 0
  #yieldAtBytes = yieldAfterBytes

  /**
   * Keys, values and header values are views of the batch or of its decompressed body, and never Buffers. Returns a
   * promise only to load code, to yield to the event loop, for a large body, or for a codec that the runtime cannot run
   * synchronously.
   * @throws BATCH_CORRUPT or UNSUPPORTED_CODEC for a native batch, synchronously or through the promise
   */
  decode(batch: Uint8Array): DecodedBatch | Promise<DecodedBatch> {
    const decompressedBytes = this.#nativeBytes + (this.#kafka?.decompressedBytes ?? 0)
    if (decompressedBytes >= this.#yieldAtBytes) {
      this.#yieldAtBytes = decompressedBytes + yieldAfterBytes
      return nextRealLoopIteration().then(() => this.decode(batch))
    }
    if (!isKafkaBatch(batch)) {
      this.#nativeBytes += decompressedBytesOf(batch)
      return decodeBatch(batch)
    }
    if (Parser === undefined)
      return (loading ??= loadParser()).then(() => Parser && this.decode(batch))
    return (this.#kafka ??= new Parser()).decode(plainBytes(batch))
  }
}

async function loadParser(): Promise<void> {
  const message = 'cannot load the Kafka decoder, so the broker converts Kafka batches instead'
  Parser = (await loadChunk(import('#kafka-parser'), message))?.KafkaBatchParser
}

/** The error for a server that sends an undecodable Kafka batch despite `stored: false`. */
export function notConverted(topic: string, partition: number): LogloomError {
  const message = `the broker did not convert a Kafka batch of ${topic}-${partition}`
  return new LogloomError('BATCH_CORRUPT', message, { topic, partition })
}
