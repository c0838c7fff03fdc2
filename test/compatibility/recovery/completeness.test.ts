// The recovery test has a client for each application and public operation, and an event for each way to lose entries.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { endpoints } from '../../../broker/applications/registry/endpoints.ts'
import { startBroker } from '../../../broker/index.ts'
import { codeOf, rootDirectory, sourceFiles } from '../../repo/sources.ts'
import { clients } from './clients.ts'
import { events } from './events.ts'
import { eventsByRow, findRow, levels, rows } from './guarantees.ts'

/** Operations without a client, by the reason. */
const exempt: Readonly<Record<string, readonly string[]>> = {
  'sends no request': [
    'Client.status',
    'Consumer.on.position',
    'topic',
    'ce',
    'fromCloudEvent',
    'formatResumeToken',
    'parseResumeToken',
  ],
  'is part of the start or the end of each client': [
    'connect',
    ...['Client', 'Producer', 'Reader', 'Consumer', 'Queue', 'Jobs'].map(name => `${name}.close`),
  ],
  'belongs to an operator task that affects all clients, like an event': [
    'Admin.switchLog.checkSwitch.sealLog.moveSegment.drainLogDir.trimLog.verifyLog.confirmTime',
    'Admin.mirrorLog.pauseMirror.resumeMirror.removeMirror.handOverToMirror.forgetMirrors.retirePrefix',
    'Admin.describeCluster.addNode.removeNode.drainNode.describeDrain.cancelDrain',
    'Admin.closeConnection.abortTransaction.cancelRestore',
  ],
  'consists of a consumer, a table and transactions, which have clients': ['aggregate'],
  'is called by the share consumer in kafka/': ['Admin.describeShareGroup'],
  'needs authentication or a schema registry, which these brokers lack': [
    'Client.refreshToken',
    'Admin.mintToken.revokeSubject.deleteScramCredential.decodeRecords',
    'POST /session',
  ],
  'uses the same table and transactions as a registration': Object.keys(endpoints),
  'does not use the log': ['GET /health', 'GET /ready', 'GET /metrics'],
}

/** Code that ends a segment with a loss, discards replicas, replaces the log's content or starts a recovery. */
const lossPattern =
  /lostSpan|\b(acceptLoss|applyLoss|jumpOffsets|findLosses|machine\.(lose|discard))\(|assumesLoss|class RestoreMachine/

/** For each file with such code, the event of its kind of loss. */
const lossPaths: Readonly<Record<string, string>> = {
  'broker/cluster/cluster-node.ts': 'copy-assume-loss',
  'broker/cluster/decommission/decommission.ts': 'forced-removal',
  'broker/cluster/decommission/log-dir-losses.ts': 'lost-log-dirs',
  'broker/cluster/decommission/losses.ts': 'forced-removal',
  'broker/cluster/restore/node-recovery.ts': 'copy-assume-loss',
  'broker/core/engine/applier.ts': 'memory-segment',
  'broker/core/engine/timeline-starter.ts': 'copy',
  'broker/core/engine/undo/rebuild-past.ts': 'power-cut',
  'broker/core/state/history/commands.ts': 'copy-assume-loss',
  'broker/core/state/history/recover.ts': 'power-cut',
  'broker/core/state/restore/restore-machine.ts': 'snapshot',
  'broker/core/state/state-machine.ts': 'accept-loss',
  'loglets/chain.ts': 'power-cut',
  'loglets/mirror/mirror-chain.ts': 'promotion-async',
  'loglets/mirror/promote.ts': 'promotion-async',
  'loglets/virtual-log/accept-loss.ts': 'accept-loss',
  'loglets/virtual-log/open-log.ts': 'lost-log-dirs',
}

const covered = clients.flatMap(({ covers = [] }) => covers).flatMap(expand)
const listed = new Set([...covered, ...Object.values(exempt).flat().flatMap(expand)])
const eventNames = events.map(({ name }) => name)

it('has a client for each application', () => {
  const applications = matches(codeOf('broker/applications/index.ts'), /'\.\/([\w-]+)\/index\.ts'/g)
  expect(applications).toContain('tables')
  expect(applications.filter(name => !covered.includes(name))).toEqual([])
})

// test/repo/docs/sdk.test.ts checks that this page lists exactly the SDK's functions and members.
it('has a client for each function and method of the SDK', () => {
  const page = readFileSync(join(rootDirectory, 'docs/reference/sdk.md'), 'utf8')
  const calls = (text = ''): string[] =>
    matches(matches(text, /^\| (.+?) \|/gm).join(), /`(\w+)\(/g)
  const classes = page.split('\n## Classes\n')[1]?.split('\n### ') ?? []
  const operations = [
    ...calls(/^## Functions$(.*?)^## /ms.exec(page)?.[1]),
    ...classes.flatMap(text => calls(text).map(method => `${text.split('\n')[0]}.${method}`)),
  ]
  expect(operations).toEqual(expect.arrayContaining(['connect', 'Table.put']))
  expect(operations.filter(name => !listed.has(name))).toEqual([])
})

it('calls each method that a client claims to cover', () => {
  const code = folderCode('clients')
  const methods = matches(covered.join('\n'), /^[A-Z]\w+\.(\w+)$/gm)
  expect(methods.filter(name => !new RegExp(`\\.${name}[(<]`).test(code))).toEqual([])
})

it('has a client for each HTTP route', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => broker.close())
  const response = await fetch(`http://127.0.0.1:${broker.port}/openapi.json`)
  const { paths } = (await response.json()) as { paths: Record<string, object> }
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods).map(method => `${method.toUpperCase()} ${path}`),
  )
  expect(routes).toContain('POST /sql')
  expect(routes.filter(name => !listed.has(name))).toEqual([])
})

it('has an event for each source file that loses or replaces entries', () => {
  const files = ['broker', 'loglets']
    .flatMap(sourceFiles)
    .filter(file => lossPattern.test(codeOf(file)))
  expect(files).toEqual(Object.keys(lossPaths))
  expect(eventNames).toEqual(expect.arrayContaining(Object.values(lossPaths)))
})

it('has an event for each setting that accepts a loss or takes over a log', () => {
  const pattern = /^ {2}(\w*(?:[Ll]os[st]|promote|fromStorage|offsetJump)\w*):/gm
  const flags = matches(codeOf('broker/core/config/settings-table.ts'), pattern).map(
    name => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`,
  )
  expect(flags).toContain('--accept-loss')
  expect(flags.filter(flag => !folderCode('events').includes(`'${flag}'`))).toEqual([])
})

it('has a row in recovery.md for each event, which says what it loses', () => {
  expect(rows.map(({ event }) => event)).toEqual(Object.keys(eventsByRow))
  expect(Object.values(eventsByRow).flat().sort()).toEqual(eventNames.toSorted())
  for (const event of events) {
    const { event: _, loses, offsets, ...promises } = findRow(event)
    expect([loses, offsets], event.name).toEqual([event.loses, event.offsets])
    expect(levels).toEqual(expect.arrayContaining(Object.values(promises)))
  }
})

/** `Table.get.put` stands for `Table.get` and `Table.put`. */
function expand(name: string): readonly string[] {
  const [owner, ...methods] = name.split('.')
  return methods.length === 0 ? [name] : methods.map(method => `${owner}.${method}`)
}

function matches(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, group = '']) => group)
}

function folderCode(folder: string): string {
  return sourceFiles(`test/compatibility/recovery/${folder}`).map(codeOf).join('\n')
}
