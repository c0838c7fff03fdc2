// Structural types for the parts of the OpenTelemetry API that the SDK calls. The SDK does not depend on OpenTelemetry;
// `import * as opentelemetry from '@opentelemetry/api'` satisfies these types.

export type Attributes = Record<string, string | number | boolean>

export interface Span {
  setAttribute(name: string, value: string | number | boolean): unknown
  addEvent(name: string, attributes: Attributes): unknown
  recordException(error: Error): void
  setStatus(status: { code: number; message?: string }): unknown
  end(): void
}

export interface SpanOptions {
  readonly kind: number
  readonly attributes: Attributes
  readonly links?: { context: never }[]
  readonly startTime?: Date
}

/** The subset of `@opentelemetry/api` 1.x that the SDK uses. */
export interface TracingApi {
  readonly trace: {
    getTracer(name: string): {
      startSpan(name: string, options: SpanOptions, context?: never): Span
    }
    setSpan(context: never, span: never): unknown
    getSpanContext(context: never): unknown
  }
  readonly context: {
    active(): unknown
    with(context: never, work: () => unknown): unknown
  }
  readonly propagation: {
    inject(context: never, carrier: Record<string, string>): void
    extract(context: never, carrier: Record<string, string>): unknown
    /** Names of the headers that the propagator reads and writes. */
    fields?(): readonly string[]
  }
  readonly ROOT_CONTEXT: unknown
}

/** The subset of an OpenTelemetry meter that the SDK uses. Requires `@opentelemetry/api` 1.3 or later. */
export interface TracingMeter {
  createCounter(
    name: string,
    options: { description: string; unit: string },
  ): { add(value: number, attributes: Attributes): void }
  createHistogram(
    name: string,
    options: {
      description: string
      unit: string
      advice: { explicitBucketBoundaries: number[] }
    },
  ): { record(value: number, attributes: Attributes): void }
}

export interface TracingOptions {
  /** The OpenTelemetry API module: `import * as opentelemetry from '@opentelemetry/api'`. */
  readonly api: TracingApi
  /** Whether a handler's span is a child of the producer's span (`parent`, the default) or only links to it. */
  readonly process?: 'parent' | 'link'
  /**
   * A meter for the client metrics in docs/reference/tracing.md, such as `opentelemetry.metrics.getMeter('logloom')`.
   * Default: no metrics.
   */
  readonly meter?: TracingMeter
}

/** OpenTelemetry's SpanKind values. */
export const spanKinds = { internal: 0, client: 2, producer: 3, consumer: 4 } as const
/** OpenTelemetry's SpanStatusCode for an error. */
export const statusError = 2
