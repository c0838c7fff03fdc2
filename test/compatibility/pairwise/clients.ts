// Shared by writers and readers: Kafka clients with all codecs, the CLI, and the JSON form of records.

import { isUtf8 } from 'node:buffer'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { compressionsAlgorithms } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { cliPath } from '../../support/broker/cli/cli-process.ts'
import type { SeenRecord } from './outcome.ts'
import type { Header, TestRecord } from './records.ts'
import type { TestBroker } from './test-broker.ts'

const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = kafkajs

/** Gives kafkajs, which has only gzip, the other codecs of @platformatic/kafka. */
function addCodecs(): void {
  const { lz4, snappy, zstd } = compressionsAlgorithms
  for (const [type, codec] of [
    [CompressionTypes.Snappy, snappy],
    [CompressionTypes.LZ4, lz4],
    [CompressionTypes.ZSTD, zstd],
  ] as const)
    CompressionCodecs[type] = () => ({
      decompress: (bytes: Buffer) => Buffer.from(codec.decompressSync(bytes)),
    })
}

export function kafkajsOf({ address }: TestBroker): kafkajs.Kafka {
  addCodecs()
  return new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, connectionTimeout: 30_000 })
}

/** Options for the clients of @platformatic/kafka, whose `timeout` is that of transactions, too. */
export function platformaticOptions({ address }: TestBroker) {
  addCodecs()
  return { clientId: 'test', bootstrapBrokers: [address], timeout: 900_000, connectTimeout: 30_000 }
}

/** Runs `logloom` to completion with `--format json`. Errors and warnings are JSON lines, too. */
export async function logloom({ running }: TestBroker, args: readonly string[], input = '') {
  const all = [cliPath, ...args, '--url', running.url, '--format', 'json']
  const child = spawn(process.execPath, all, { timeout: 50_000, killSignal: 'SIGKILL' })
  // A command that rejects its input exits before reading all of it.
  child.stdin.on('error', () => {}).end(input)
  const [stdout, stderr, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'close'),
  ])
  const linesOf = (output: string): string[] => output.split('\n').filter(line => line !== '')
  return { code: code as number | null, stdout: linesOf(stdout), stderr: linesOf(stderr) }
}

type JsonBytes = string | { readonly base64: string } | null

/** A record as HTTP and the command line show it. */
export interface JsonRecord {
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: JsonBytes
  readonly value: JsonBytes
  readonly headers: Readonly<Record<string, JsonBytes>>
  readonly headerList?: readonly (readonly [string, JsonBytes])[]
}

/** A line of input for HTTP and the command line. */
export function toJsonLine(
  { headers, key, timestamp, value }: TestRecord,
  partition: number,
): string {
  const jsonOf = (bytes: Uint8Array | null): JsonBytes => {
    if (bytes === null) return null
    const buffer = Buffer.from(bytes)
    return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString('base64') }
  }
  const headerList = headers.map(([name, held]) => [name, jsonOf(held)] as const)
  const byName = new Map(headerList)
  const named =
    byName.size < headers.length ? { headerList } : { headers: Object.fromEntries(byName) }
  return `${JSON.stringify({ partition, timestamp, key: jsonOf(key), value: jsonOf(value), ...named })}\n`
}

export function fromJson({ headerList, headers, key, value, ...rest }: JsonRecord): SeenRecord {
  const bytesOf = (json: JsonBytes): Buffer | null => {
    if (json === null) return null
    return typeof json === 'string' ? Buffer.from(json) : Buffer.from(json.base64, 'base64')
  }
  const pairs = headerList ?? Object.entries(headers)
  return {
    ...rest,
    key: bytesOf(key),
    value: bytesOf(value),
    headers: pairs.map(([name, held]): Header => [name, bytesOf(held)]),
  }
}
