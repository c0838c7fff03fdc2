// Events in which the log continues after it has lost acknowledged entries.

import { readdir, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { RecoveryEvent } from '../types.ts'

export const losses: readonly RecoveryEvent[] = [
  {
    name: 'power-cut',
    sizes: [1, 3],
    loses: 'tail',
    offsets: 'jump',
    isUnsynced: true,
    flags: ({ loglet }) => ['--loglet', `${loglet},sync=60000ms`],
    prepare: async deployment => {
      await deployment.takeImages()
      return async () => {
        await deployment.stop()
        await deployment.restoreImages()
        for (const file of await readdir(deployment.directory, { recursive: true })) {
          if (basename(file) !== 'boot') continue
          await writeFile(join(deployment.directory, file), 'an earlier boot\n')
        }
        await deployment.start()
      }
    },
  },
]
