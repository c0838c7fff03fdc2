// One run for each event and number of nodes. They run alone, because the heartbeats and polls of their clients
// saturate a broker that shares its core.

import { program, type Run } from '../../ci/target.ts'
import { events } from './events.ts'

const areas = ['broker/core/state/history', 'broker/core/engine/mirror', 'broker/start', 'client']

export const runs: readonly Run[] = events.flatMap(({ name, sizes }) =>
  sizes.map(
    (size): Run => ({
      name: `${name}/${size}`,
      areas: size === 1 ? areas : [...areas, 'broker/cluster'],
      load: 'timing',
      action: {
        ...program('compatibility/recovery/main', `--events=^${name}/${size}`),
        sharesCli: true,
      },
    }),
  ),
)
