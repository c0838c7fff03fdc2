// Registers the real OpenTelemetry SDK as an application would, and exposes its spans and metrics to tests.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as opentelemetry from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from '@opentelemetry/sdk-metrics'
import {
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace'
import { afterAll, afterEach, beforeEach, expect } from 'vitest'
import { rootDirectory } from '../../repo/sources.ts'

/** The attributes of the semantic conventions that are not deprecated, which only their declarations say. */
const conventions = new Set(
  ['stable', 'experimental'].flatMap(status => {
    const path = `node_modules/@opentelemetry/semantic-conventions/dist/${status}_attributes.d.mts`
    const declarations = readFileSync(join(rootDirectory, path), 'utf8').split('/**')
    return declarations
      .filter(text => !text.includes('@deprecated'))
      .flatMap(text => /declare const ATTR_\w+: "(.+)"/.exec(text)?.[1] ?? [])
  }),
)

/** Call this once per test file. Each test then also checks that its spans follow the conventions. */
export function useOpenTelemetry() {
  const exporter = new InMemorySpanExporter()
  const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  opentelemetry.trace.setGlobalTracerProvider(provider)
  opentelemetry.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  opentelemetry.propagation.setGlobalPropagator(new W3CTraceContextPropagator())
  beforeEach(() => exporter.reset())
  afterAll(() => opentelemetry.trace.disable())
  const spans = (): readonly ReadableSpan[] => exporter.getFinishedSpans()
  afterEach(() => {
    const names = spans().flatMap(({ attributes }) => Object.keys(attributes))
    expect(new Set(names).difference(conventions)).toEqual(new Set())
  })
  return {
    tracer: opentelemetry.trace.getTracer('test'),
    spans,
    spanOf: async (name: string): Promise<ReadableSpan> => {
      await expect.poll(() => spans().map(span => span.name)).toContain(name)
      return spans().find(span => span.name === name) as ReadableSpan
    },
  }
}

/** An exported metric data point. */
export interface Exported {
  readonly attributes: opentelemetry.Attributes
  readonly value: unknown
}

/** A meter, and a function that collects its measurements. */
export function useMeter() {
  const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE)
  const reader = new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 3_600_000 })
  const provider = new MeterProvider({ readers: [reader] })
  afterAll(() => provider.shutdown())
  return {
    meter: provider.getMeter('logloom'),
    measured: async (): Promise<ReadonlyMap<string, readonly Exported[]>> => {
      exporter.reset()
      await reader.forceFlush()
      const all = exporter.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics)
      return new Map(
        all
          .flatMap(({ metrics }) => metrics)
          .map(({ descriptor, dataPoints }) => [descriptor.name, dataPoints]),
      )
    },
  }
}
