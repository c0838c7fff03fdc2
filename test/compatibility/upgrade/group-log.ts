// Logs in test/fixtures, with the state hash after each entry. Written by write-group-log.ts.

import { gunzipSync, gzipSync } from 'node:zlib'

export interface HashedEntry {
  readonly bytes: Uint8Array
  readonly hash: string
}

/** One line per log, alternating base64 entries and hashes. */
export function packLogs(logs: readonly (readonly HashedEntry[])[]): Uint8Array {
  const lines = logs.map(entries =>
    entries.flatMap(({ bytes, hash }) => [Buffer.from(bytes).toString('base64'), hash]).join(' '),
  )
  return gzipSync(lines.join('\n'), { level: 9 })
}

export function unpackLogs(packed: Uint8Array): readonly (readonly HashedEntry[])[] {
  return gunzipSync(packed)
    .toString()
    .split('\n')
    .map(line => {
      const words = line.split(' ')
      return Array.from({ length: words.length / 2 }, (_, i) => ({
        bytes: Buffer.from(words[2 * i] ?? '', 'base64'),
        hash: words[2 * i + 1] ?? '',
      }))
    })
}
