// Checks that a source topic is the one that was copied, before its offsets are compared.

import { KafkaError } from '../../../loglets/kafka/errors.ts'
import { zeroUuid } from '../../../wire/kafka/messages/records.ts'
import type { ImportState } from './hidden-topic.ts'
import { sourceChanged } from './import-error.ts'
import type { SourceTopic } from './kafka-source.ts'

/** Each retry asks another node, so outdated metadata does not last this long. */
const outdatedMsMax = 30_000

export class IdentityCheck {
  /** Since when each check of a topic has found fewer partitions or older leaders than its copy has. */
  private readonly outdatedSince = new Map<string, number>()

  /** @throws SOURCE_CHANGED, or a transient {@link KafkaError} while a node's metadata may just be outdated */
  check({ name, id, partitions }: SourceTopic, state: ImportState, now: number): void {
    if (id !== state.sourceId) throw sourceChanged(name, `the topic ${name} was recreated in Kafka`)
    const isOutdated = state.partitions.some(({ leaderEpoch }, i) => {
      const partition = partitions[i]
      return partition === undefined || Math.max(0, partition.leaderEpoch) < leaderEpoch
    })
    const since = this.outdatedSince.get(name) ?? now
    this.outdatedSince.delete(name)
    if (!isOutdated) return
    const finding = 'has fewer partitions or older leaders than before'
    if (id === zeroUuid && now - since >= outdatedMsMax)
      throw sourceChanged(name, `the topic ${name} was recreated in Kafka: it ${finding}`)
    this.outdatedSince.set(name, since)
    throw new KafkaError(`the topic ${name} ${finding}: was it recreated?`)
  }
}
