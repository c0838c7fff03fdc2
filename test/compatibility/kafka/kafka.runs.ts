// One run for each client or tool, and the generated comparison with Kafka.

import { program, type Run } from '../../ci/target.ts'
import { toolsDirectory } from '../../support/tools-directory.ts'
import { programs } from './programs.ts'

const tools = `${toolsDirectory}/kafka`
const areas = ['broker/kafka', 'wire/kafka']
const state = ['groups', 'producers', 'share', 'transactions'].map(
  name => `broker/core/state/${name}`,
)

export const runs: readonly Run[] = [
  ...Object.keys(programs).map(
    (name): Run => ({
      name,
      areas,
      load: name === 'speed' ? 'timing' : 'heavy',
      action: program('compatibility/kafka/run', tools, name),
    }),
  ),
  ...['--seeds=1000', '--planted'].map(
    (flag): Run => ({
      name: `generated sequences, ${flag}`,
      areas: [...areas, ...state],
      action: program('compatibility/kafka/generated/run', tools, flag),
    }),
  ),
]
