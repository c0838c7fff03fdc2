// Temporary directories for code that may run without vitest. Tests use the hooks in test-directory.ts.

import { mkdtempSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** It retries because a process that was just killed may still be writing. */
const removal = { recursive: true, force: true, maxRetries: 5 } as const

/** Runs `work` in a new directory that is removed afterwards. */
export async function withDirectory<T>(work: (directory: string) => Promise<T>): Promise<T> {
  const directory = createDirectory()
  try {
    return await work(directory)
  } finally {
    await removeDirectory(directory)
  }
}

/** Creates an empty directory with mode 0700. The caller removes it, or its parent. */
export function createDirectory(parent = tmpdir()): string {
  return mkdtempSync(join(parent, 'logloom-'))
}

export function removeDirectory(directory: string): Promise<void> {
  return rm(directory, removal)
}

/** For callers that cannot wait, such as a listener for the process's exit. */
export function removeDirectorySync(directory: string): void {
  rmSync(directory, removal)
}
