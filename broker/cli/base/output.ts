// Writes bytes to a file descriptor, with backpressure and without blocking the event loop.
//
// Guarantees: bytes arrive complete and in order. A closed pipe raises BrokenPipe instead of crashing. Data does not go
// through process.stdout, which writes to pipes synchronously: a slow reader would stop this process from responding to
// pings. Not safe for concurrent use.

import { write, writeSync } from 'node:fs'
import { isatty } from 'node:tty'
import { printable, printableJson } from './printable.ts'

export type Format = 'table' | 'json'

/** The reader closed stdout. The command exits with 0. */
export class BrokenPipe extends Error {
  override readonly name = 'BrokenPipe'
}

const retryMs = 5

/** True while a progress line is on screen; other output must clear it first. */
let isDrawn = false

/** Redraws the progress line on stderr. An empty string clears it. */
export function drawLine(text: string): void {
  if (text === '' && !isDrawn) return
  isDrawn = false
  printStderr(`\r\u001b[2K${text}`)
  isDrawn = text !== ''
}

/** Writes all bytes. @throws BrokenPipe, or the system's error */
export async function writeBytes(fd: number, bytes: Uint8Array): Promise<void> {
  if (isDrawn && isatty(fd)) drawLine('')
  let from = 0
  while (from < bytes.length) from += await writeSome(fd, bytes, from)
}

/** Writes a string to stdout. */
export function writeText(text: string): Promise<void> {
  return writeBytes(1, Buffer.from(text))
}

/** Writes one JSON object and a newline to stdout. */
export function writeJson(value: unknown): Promise<void> {
  return writeText(`${printableJson(value)}\n`)
}

/** Writes a command's result to stdout: `value` with `--format json`, otherwise `text` without control characters. */
export function writeResult(format: Format, value: unknown, text: string): Promise<void> {
  return format === 'json' ? writeJson(value) : writeText(printable(text))
}

/** Writes a short message to stderr synchronously. A closed stderr is ignored. */
export function printStderr(text: string): void {
  drawLine('')
  try {
    writeSync(2, text)
  } catch {
    // There is nowhere to report this.
  }
}

/** Writes a short message to stdout synchronously. @throws BrokenPipe, or the system error */
export function print(text: string): void {
  try {
    writeSync(1, text)
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'EPIPE' ? new BrokenPipe() : error
  }
}

function writeSome(fd: number, bytes: Uint8Array, from: number): Promise<number> {
  return new Promise((resolve, reject) => {
    write(fd, bytes, from, bytes.length - from, null, (error, written) => {
      if (!error) resolve(written)
      else if (error.code === 'EPIPE') reject(new BrokenPipe())
      // Another process that shares the pipe has made it non-blocking.
      else if (error.code === 'EAGAIN') setTimeout(() => resolve(0), retryMs)
      else reject(error)
    })
  })
}
