// A cluster finalizes a feature level only when every member is up, including those without a broker.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { baseLevel, featureLevel } from '../../../broker/core/state/feature-level.ts'
import { startLogServer } from '../../../broker/start/start-log-server.ts'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'

it('waits for a log server that is down, and marks its directory too', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const version = (node: 'n1' | 'n3'): string => join(nodes.data(node), 'VERSION')
  const levelOf = (node: 'n1' | 'n3'): number => Number(readFileSync(version(node), 'utf8'))
  await Promise.all([nodes.start('n1'), nodes.start('n2')])
  const { broker } = nodes.running.get('n1') ?? expect.unreachable()
  expect([broker.levels.finalized, levelOf('n1')]).toEqual([baseLevel, 1])
  const retain = { type: 'retain', partitions: [], ms: 1, bytes: 1, batchesMax: 1 } as const
  await expect(broker.propose(retain)).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    details: { limit: baseLevel, nodes: ['n3'] },
  })

  const flags = {
    node: 'n3',
    peers: nodes.peersOf(...nodeNames),
    roles: ['logserver'],
    clusterSecret: 'a secret that the tests share',
    data: nodes.data('n3'),
  }
  const options = { settings: resolveSettings({ flags }), logger: silentLogger, onFatal: () => {} }
  const logServer = await startLogServer(options)
  try {
    await until(() => broker.levels.has(featureLevel) && levelOf('n3') === featureLevel)
    expect(levelOf('n1')).toBe(featureLevel)
    expect(await broker.propose(retain)).toMatchObject({ ok: true })
  } finally {
    await logServer.close()
  }

  writeFileSync(version('n3'), `${featureLevel + 1}\n`)
  await expect(startLogServer(options)).rejects.toMatchObject({ code: 'DATA_DIR_NEWER' })
})
