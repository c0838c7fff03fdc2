// OpenTelemetry's messaging client metrics, recorded if the application provides a meter. Names, units and buckets
// follow the semantic conventions. Attributes are low-cardinality: no keys, partitions or offsets.

import type { Attributes, TracingMeter } from './api.ts'

/** The span attributes that are also used for metrics. */
const metricAttributeNames = [
  'messaging.system.name',
  'messaging.operation.name',
  'messaging.operation.type',
  'messaging.destination.name',
  'messaging.consumer.group.name',
  'error.type',
  'server.address',
  'server.port',
]
/** Histogram bounds in seconds. */
const bounds = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10]

export class ClientMetrics {
  readonly #operations: ReturnType<TracingMeter['createHistogram']>
  readonly #processing: ReturnType<TracingMeter['createHistogram']>
  readonly #sent: ReturnType<TracingMeter['createCounter']>
  readonly #consumed: ReturnType<TracingMeter['createCounter']>

  constructor(meter: TracingMeter) {
    const duration = (name: string, description: string) =>
      meter.createHistogram(name, {
        description,
        unit: 's',
        advice: { explicitBucketBoundaries: bounds },
      })
    const messages = (name: string, description: string) =>
      meter.createCounter(name, { description, unit: '{message}' })
    this.#operations = duration(
      'messaging.client.operation.duration',
      'Duration of messaging operations of the client.',
    )
    this.#processing = duration('messaging.process.duration', 'Duration of processing records.')
    this.#sent = messages(
      'messaging.client.sent.messages',
      'Records that the application sent, whether or not they were written.',
    )
    this.#consumed = messages(
      'messaging.client.consumed.messages',
      'Records delivered to the application.',
    )
  }

  /** Records a completed operation on `count` records. */
  ended(attributes: Attributes, seconds: number, count: number): void {
    const labels = metricAttributes(attributes)
    const type = attributes['messaging.operation.type']
    if (type === 'process') this.#processing.record(seconds, labels)
    else this.#operations.record(seconds, labels)
    if (type === 'send') this.#sent.add(count, labels)
  }

  /** Counts records delivered to the application. `attributes` are those of the delivering operation. */
  consumed(attributes: Attributes, count: number): void {
    this.#consumed.add(count, metricAttributes(attributes))
  }
}

function metricAttributes(attributes: Attributes): Attributes {
  const found: Attributes = {}
  for (const name of metricAttributeNames) {
    const value = attributes[name]
    if (value !== undefined) found[name] = value
  }
  return found
}
