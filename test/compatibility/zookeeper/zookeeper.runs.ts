// One run for each suite. They mostly wait, and Curator's recipes take long enough for three shards.

import { program, type Run } from '../../ci/target.ts'
import { toolsDirectory } from '../../support/tools-directory.ts'
import { suites } from './suites.ts'

export const runs: readonly Run[] = Object.keys(suites).flatMap(name =>
  (name === 'curator' ? ['1/3', '2/3', '3/3'] : ['1/1']).map(
    (shard): Run => ({
      name: `${name} ${shard}`,
      areas: ['broker/applications/zookeeper', 'wire/zookeeper'],
      load: 'light',
      action: {
        ...program(
          'compatibility/zookeeper/run',
          `${toolsDirectory}/zookeeper`,
          name,
          `--shard=${shard}`,
        ),
        sharesCli: true,
      },
    }),
  ),
)
