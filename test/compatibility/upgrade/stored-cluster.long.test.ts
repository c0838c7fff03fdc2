// A cluster that a release stopped opens whole, and its idle groups continue. write-cluster-fixture.ts wrote it.
//
// Areas: broker/core, broker/cluster, broker/start

import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { contentsOf } from './contents.ts'
import { afterDowntime } from './fixture-clock.ts'
import { ledger } from './group-workload.ts'
import { formats } from './stored-data.ts'

const archiveOf = (format: string): string =>
  fileURLToPath(new URL(`../../fixtures/${format}/three-nodes.tar.gz`, import.meta.url))

it.each(formats.filter(format => existsSync(archiveOf(format))))(
  'three stopped nodes of %s open intact',
  async format => {
    const root = temporaryDirectory()
    execFileSync('tar', ['-xzf', archiveOf(format), '-C', root])
    const expected: unknown = JSON.parse(readFileSync(join(root, 'contents.json'), 'utf8'))
    const args = [`--clock-jump-max-ms=${afterDowntime.clockJumpMaxMs}`, '--log-retention-ms=-1']
    const cluster = await ClusterOfProcesses.start(root, 3, { args })
    onTestFinished(() => cluster.close())
    for (const url of cluster.urls) expect(await contentsOf(url)).toEqual(expected)

    await using client = await connect(cluster.urls)
    const { findings } = await client.admin().health()
    const kept = findings.filter(({ code }) => code === 'UNFINISHED_WORK_KEPT')
    for (const name of ['group billing', 'queue invoices'])
      expect(kept.map(({ text }) => text)).toContainEqual(expect.stringContaining(name))
    for (const member of [
      client.consumer({ groupId: 'billing', topics: 'ledger' }),
      client.queue({ group: 'invoices', topics: 'ledger' }),
    ]) {
      const values: unknown[] = []
      await member.run(({ value }) => {
        if (values.push(value) === ledger.unread.length) void member.close()
      })
      expect(values).toEqual(ledger.unread)
    }
    expect(await client.admin().replayDeadLetters('orders.dlq')).toMatchObject({ replayed: 2 })
    await expect.poll(() => cluster.isHealthy()).toBe(true)
  },
)
