// An administrator who creates, alters, fills, truncates and deletes one topic again and again. Each response, from any
// broker, must reflect all earlier ones (protocol.md 2).

import type { ErrorCode, LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { check, checkEqual, checkFields } from './checks.ts'
import type { Response } from './responses.ts'
import { repeat, ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

interface Topic {
  readonly topicId: number
  readonly config: Record<string, string>
  readonly partitions: { readonly partition: number; startOffset: number; endOffset: number }[]
}

const keys = ['retention.ms', 'retention.bytes', 'delete.retention.ms']

export class TopicAdmin {
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  private readonly topic: string
  private lastId = 0

  constructor(cluster: ServiceCluster, topic: string) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster)
    this.topic = topic
  }

  run(): Promise<void> {
    const { client, cluster, topic } = this
    const { rng } = cluster
    return repeat(cluster, 150, async () => {
      // The second topic follows the first at once, so a lagging broker still knows the name by its old id.
      for (let i = 0; i < 2; i++) {
        const model = await this.create()
        for (let steps = 1 + rng.int(4); steps > 0; steps--) {
          await this[rng.pick(['configure', 'grow', 'append', 'append'] as const)](model)
          if (rng.chance(0.5)) await this.describe(model)
        }
        checkFields('deleteTopic', await client.command('deleteTopic', { topic }), {
          topicId: model.topicId,
        })
      }
      await client.expectRejection('describeTopic', { topic }, 'UNKNOWN_TOPIC')
    })
  }

  private async create(): Promise<Topic> {
    const { client, topic } = this
    const { topicId } = await client.command('createTopic', { topic, partitions: 1 })
    check(topicId > this.lastId, `the topic id ${topicId} follows ${this.lastId}`)
    this.lastId = topicId
    if (this.cluster.rng.chance(0.2))
      await this.expectRejection('createTopic', { topic }, 'TOPIC_EXISTS')
    return { topicId, config: {}, partitions: [{ partition: 0, startOffset: 0, endOffset: 0 }] }
  }

  private async configure({ config }: Topic): Promise<void> {
    const { client, topic } = this
    const { rng } = this.cluster
    const key = rng.pick(keys)
    if (key in config) delete config[key]
    else config[key] = String(1e9 + rng.int(1000))
    const change = key in config ? { config: { [key]: config[key] } } : { unset: [key] }
    const response = await client.command('alterTopic', { topic, ...change })
    checkEqual('the altered config', response['config'], config)
    await this.expectRejection('alterTopic', { topic, config: { [key]: 'long' } }, 'INVALID_CONFIG')
  }

  private async grow({ partitions }: Topic): Promise<void> {
    const count = partitions.push({ partition: partitions.length, startOffset: 0, endOffset: 0 })
    const fields = { topic: this.topic, partitions: count }
    checkFields('alterTopic', await this.client.command('alterTopic', fields), fields)
  }

  private async append({ partitions }: Topic): Promise<void> {
    const { cluster, topic } = this
    const state = cluster.rng.pick(partitions)
    const { partition } = state
    const expect = [{ topic, partition, offset: state.endOffset++ }]
    const fields = { records: [{ topic, partition, value: 'value' }], expect }
    checkEqual('the published offsets', (await this.publish(fields))?.offsets, expect)
    if (cluster.rng.chance(0.5)) {
      return checkEqual(
        'a conflicting publish',
        await this.publish(fields, ['OFFSET_CONFLICT']),
        undefined,
      )
    }
    const startOffset = ++state.startOffset
    const operator = new ServiceClient(cluster, { waitsForOutcome: true })
    checkFields(
      'deleteRecords',
      await operator.write('deleteRecords', { topic, partition, before: startOffset }),
      { startOffset },
    )
  }

  /** A write may meet the deleted topic on a lagging broker (protocol.md 2). Returns undefined after a rejection. */
  private async publish(
    fields: Frame,
    rejections: readonly ErrorCode[] = [],
  ): Promise<Response<'publish'> | undefined> {
    const codes: readonly ErrorCode[] = [...rejections, 'UNKNOWN_TOPIC', 'UNKNOWN_PARTITION']
    // That rejection brings the broker up to date.
    for (let stale = 0; stale < this.cluster.machines.nodes.length; stale++) {
      try {
        return await this.client.command('publish', fields, codes)
      } catch (error) {
        this.cluster.strict.expect('publish', codes, error)
        if (rejections.some(code => code === (error as LogloomError).code)) return undefined
      }
    }
    return this.client.tryCommand('publish', fields, rejections)
  }

  private async describe(model: Topic): Promise<void> {
    const { client, topic } = this
    const { topicId, partitions } = model
    const described = await client.read('describeTopic', { topic })
    checkFields('describeTopic', described, { topicId, partitions })
    checkEqual('the described config', described['config'], model.config)
    const { topics } = await client.read('listTopics')
    const records = partitions.reduce((sum, each) => sum + each.endOffset - each.startOffset, 0)
    checkFields(
      'listTopics',
      topics.filter(each => each.topic === topic),
      [{ topicId, records, partitions: partitions.length }],
    )
  }

  private async expectRejection(op: string, fields: Frame, code: ErrorCode): Promise<void> {
    check(
      (await this.client.tryCommand(op, fields, [code])) === undefined,
      `${op} succeeded, expected ${code}`,
    )
  }
}
