// The feature level of a new cluster. test/compatibility/upgrade has the clusters of earlier releases.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { startLogServer } from '../../../broker/start/start-log-server.ts'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'

it('has all features while a member is down, and marks the directory of a log server too', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  const version = (node: 'n1' | 'n3'): string => join(nodes.data(node), 'VERSION')
  const levelOf = (node: 'n1' | 'n3'): number => Number(readFileSync(version(node), 'utf8'))
  await Promise.all([nodes.start('n1'), nodes.start('n2')])
  const { broker } = nodes.running.get('n1') ?? expect.unreachable()
  expect([broker.levels.finalized, levelOf('n1')]).toEqual([featureLevel, featureLevel])
  await using client = await nodes.connect('n1')
  expect(await client.admin().createTable('stock')).toMatchObject({ created: true })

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
    await until(() => levelOf('n3') === featureLevel)
  } finally {
    await logServer.close()
  }

  writeFileSync(version('n3'), `${featureLevel + 1}\n`)
  await expect(startLogServer(options)).rejects.toMatchObject({ code: 'DATA_DIR_NEWER' })
})
