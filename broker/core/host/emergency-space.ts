// Lets a broker start on a disk without a free block, by deleting files that hold no data.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { reserveName } from '../../../loglets/file/log-dir.ts'
import { isNoSpace } from '../../../loglets/file/segment-create.ts'
import { bootClockFile } from './boot-clock.ts'
import { lockDirectory } from './directory-lock.ts'

/** Like {@link lockDirectory}, which needs one block. Deleting these files does not harm a running broker. */
export async function lockFullDirectory(path: string, onLost: () => void): Promise<() => void> {
  // Earlier releases kept no reserve in a single directory.
  for (const expendable of [reserveName, bootClockFile]) {
    try {
      return await lockDirectory(path, onLost)
    } catch (error) {
      if (!isNoSpace(error)) throw error
      rmSync(join(path, expendable), { force: true })
    }
  }
  return lockDirectory(path, onLost)
}
