// Decodes the batches of Kafka producers, which the broker sends as stored (protocol.md 6.2). The parser is loaded with
// the first such batch, so applications that read none do not download it.
//
// A batch that cannot be decoded here is never skipped. The caller reads it again with `stored: false`, and the broker
// converts it or reports it as lost. That covers code that fails to load as well as invalid batches.

import { type BatchRecord, LogloomError } from '../../wire/index.ts'
import { loadChunk } from '../base/load-chunk.ts'
import type { KafkaBatchParser } from './kafka-batch-parser.ts'

let loading: Promise<{ readonly KafkaBatchParser: typeof KafkaBatchParser } | undefined> | undefined

/** Decodes the Kafka batches of one delivery. */
export class KafkaDecoder {
  #parser: KafkaBatchParser | undefined

  /** Keys and values are views of the batch or of its decompressed body. Undefined if the broker has to convert it. */
  decode(batch: Uint8Array): Promise<readonly BatchRecord[] | undefined> {
    return this.#parser?.decode(batch) ?? this.#loadAndDecode(batch)
  }

  async #loadAndDecode(batch: Uint8Array): Promise<readonly BatchRecord[] | undefined> {
    loading ??= loadChunk(
      import('#kafka-parser'),
      'cannot load the Kafka decoder, so the broker converts Kafka batches instead',
    )
    const loaded = await loading
    this.#parser ??= loaded && new loaded.KafkaBatchParser()
    return this.#parser?.decode(batch)
  }
}

/** The error for a server that sends an undecodable Kafka batch despite `stored: false`. */
export function notConverted(topic: string, partition: number): LogloomError {
  const message = `the broker did not convert a Kafka batch of ${topic}-${partition}`
  return new LogloomError('BATCH_CORRUPT', message, { topic, partition })
}
