// The layout of a checkpoint's loglet: the files that no earlier checkpoint has stored, then the index.
//
//   position   0         3    4          7
//              |--file a--|-b--|--file c--|--index--|      each is split into entries, and has a CRC-32
//
// The index is JSON: `{ format, manifest, files: [{ name, loglet, position, bytes, crc }] }`. It lists all files of
// the checkpoint, including those in earlier loglets. One loglet per file would cost ten times the requests.

import { crc32 } from '../../wire/bytes/crc32.ts'
import type { Extent } from '../checkpoint-record.ts'
import { type Loglet, LogletLostError, position } from '../contract.ts'
import type { Clock } from '../ports/ports.ts'
import { WriteWindow } from './write-window.ts'

export interface StoredFile extends Extent {
  readonly name: string
  /** Id of the loglet that holds it. */
  readonly loglet: string
}

export interface CheckpointIndex {
  /** The caller's description of the checkpoint. */
  readonly manifest: Uint8Array
  readonly files: readonly StoredFile[]
}

const format = 1
/** With its framing, an entry fits into the usual message limit of 1 MiB. */
const entryBytes = (1 << 20) - 4096

/** Appends files to a new loglet. */
export class ExtentWriter {
  private readonly window: WriteWindow
  private next = 0

  constructor(loglet: Loglet, clock: Clock, signal: AbortSignal) {
    this.window = new WriteWindow(loglet, clock, signal)
  }

  /** Resolves once the content is queued. */
  async append(content: Uint8Array): Promise<Extent> {
    const extent = { position: this.next, bytes: content.length, crc: crc32(content) }
    for (let at = 0; at < content.length; at += entryBytes) {
      const entry = content.subarray(at, at + entryBytes)
      await this.window.add(this.next++, [entry], entry.length)
    }
    return extent
  }

  /** Resolves once everything is written. */
  done(): Promise<void> {
    return this.window.done()
  }
}

/** The first position after a file. */
export function extentEnd(extent: Extent): number {
  return extent.position + Math.ceil(extent.bytes / entryBytes)
}

/** Reads a file from a loglet whose tail is `tail`. @throws {LogletLostError} if it is missing or corrupt */
export async function readExtent(
  { id, loglet, tail }: { readonly id: string; readonly loglet: Loglet; readonly tail: number },
  extent: Extent,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  const corrupt = (): Error =>
    new LogletLostError(`loglet ${id} is corrupt at position ${extent.position}`, 'unknown')
  const end = position(extentEnd(extent))
  if (end > tail) throw corrupt()
  const entries: Uint8Array[] = []
  while (extent.position + entries.length < end) {
    const from = position(extent.position + entries.length)
    for (const item of await loglet.readNext(from, end, extent.bytes + entryBytes, signal)) {
      if (item.kind === 'gap') throw corrupt()
      entries.push(item.bytes)
    }
  }
  const content = Buffer.concat(entries)
  if (content.length !== extent.bytes || crc32(content) !== extent.crc) throw corrupt()
  return content
}

export function encodeIndex({ manifest, files }: CheckpointIndex): Uint8Array {
  const text = Buffer.from(manifest).toString('base64')
  return Buffer.from(JSON.stringify({ format, manifest: text, files }))
}

/** @throws if it has another format */
export function decodeIndex(bytes: Uint8Array): CheckpointIndex {
  const found = JSON.parse(Buffer.from(bytes).toString()) as {
    readonly format: number
    readonly manifest: string
    readonly files: readonly StoredFile[]
  }
  if (found.format !== format)
    throw new Error(`the checkpoint has format ${found.format}, not ${format}: upgrade logloom`)
  return { manifest: Buffer.from(found.manifest, 'base64'), files: found.files }
}
