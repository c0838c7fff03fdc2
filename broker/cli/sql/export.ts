// The file of `--output`. It is written under a temporary name, and replaces the target only once it is complete.

import { randomBytes } from 'node:crypto'
import { chmod, open, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { fileMode } from '../../../loglets/ports/node-modes.ts'
import { syncFile } from '../../../loglets/ports/node-sync.ts'
import { UsageError } from '../base/exit-codes.ts'

export type ExportFormat = 'parquet' | 'csv' | 'json'

const formats: Readonly<Record<string, ExportFormat>> = {
  '.parquet': 'parquet',
  '.csv': 'csv',
  '.ndjson': 'json',
  '.jsonl': 'json',
}

/** @throws UsageError */
export function exportFormatOf(path: string): ExportFormat {
  const format = formats[extname(path).toLowerCase()]
  if (format !== undefined) return format
  const hint = `its name must end in one of ${Object.keys(formats).join(', ')}`
  throw new UsageError(`--output: unknown format of ${path}`, hint)
}

/** Calls `write` with the path of an empty file, which becomes `path` if it succeeds. */
export async function replaceFile(
  path: string,
  write: (partial: string) => Promise<void>,
): Promise<void> {
  const target = await realpath(path).catch(() => resolve(path))
  const existing = await stat(target).catch(() => undefined)
  if (existing?.isFile() === false) throw new UsageError(`--output: ${path} is not a regular file`)
  const name = `.${basename(target)}.${randomBytes(6).toString('hex')}.partial`
  const partial = join(dirname(target), name)
  await writeFile(partial, '', { flag: 'wx', mode: existing?.mode ?? fileMode }).catch(
    ({ code }: NodeJS.ErrnoException) => {
      const hint = 'check that its directory exists and is writable'
      throw new UsageError(`--output: cannot write ${path}: ${code}`, hint)
    },
  )
  try {
    await write(partial)
    const file = await open(partial, 'r+')
    try {
      await syncFile(file)
    } finally {
      await file.close()
    }
    if (existing !== undefined) await chmod(partial, existing.mode)
    await rename(partial, target)
  } finally {
    await rm(partial, { force: true })
  }
}
