// An active span and its duration metric. The code that starts one must call `end` or `fail` exactly once.

import type { LogloomError } from '../../wire/errors.ts'
import type { SealMet } from '../base/records.ts'
import { type Attributes, type Span, statusError } from './api.ts'
import type { ClientMetrics } from './client-metrics.ts'

export class Operation {
  readonly span: Span
  readonly #attributes: Attributes
  readonly #metrics: ClientMetrics | undefined
  readonly #startMs: number
  readonly #nowMs: () => number
  readonly #count: number

  constructor(
    span: Span,
    attributes: Attributes,
    o: {
      readonly metrics: ClientMetrics | undefined
      readonly nowMs: () => number
      readonly startMs?: number | undefined
      /** The number of records it covers. */
      readonly count?: number
    },
  ) {
    this.span = span
    this.#attributes = attributes
    this.#metrics = o.metrics
    this.#nowMs = o.nowMs
    this.#startMs = o.startMs ?? o.nowMs()
    this.#count = o.count ?? 1
  }

  /** Adds a span event if a log switch delayed the operation. */
  sealed(seal: SealMet | undefined): void {
    if (seal === undefined) return
    this.span.addEvent('sealed_and_retried', {
      'logloom.segment.index': seal.index,
      'logloom.pause_ms': seal.pauseMs,
    })
  }

  end(): void {
    this.span.end()
    this.#measure()
  }

  fail(error: unknown): void {
    const exception = error instanceof Error ? error : new Error(String(error))
    const { name, message } = exception
    // Not `instanceof`: tracing/ imports no other code of the SDK, so that its chunk is self-contained.
    const type = name === 'LogloomError' ? (exception as LogloomError).code : name
    this.#attributes['error.type'] = type
    this.span.setAttribute('error.type', type)
    this.span.recordException(exception)
    this.span.setStatus({ code: statusError, message })
    this.end()
  }

  #measure(): void {
    const seconds = (this.#nowMs() - this.#startMs) / 1000
    this.#metrics?.ended(this.#attributes, seconds, this.#count)
  }
}
