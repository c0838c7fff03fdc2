// Implements `logloom start`: runs a broker until it is stopped.
//
// Guarantees: prints one line to stdout when ready. The first SIGTERM or SIGINT shuts down gracefully and exits with 0;
// a second one exits immediately with 1. A fatal error is printed to stderr with its code, and exits with 1.

import { flushCompileCache } from 'node:module'
import type { Command } from 'commander'
import { declareMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import { resolveSettings } from '../../applications/settings.ts'
import type { Role } from '../../cluster/cluster-settings.ts'
import { environmentName, type Settings } from '../../core/config/settings.ts'
import { fileLimitHint, lowFileLimit } from '../../core/host/file-limit.ts'
import { type BrokerLogger, createLogger } from '../../core/host/logger.ts'
import { readSettingsFile } from '../../core/host/settings-file.ts'
import { tuneHeapGrowth } from '../../core/load/heap-growth.ts'
import type { RunningBroker } from '../../index.ts'
import { startResolvedBroker } from '../../start/start-broker.ts'
import { startLogServer } from '../../start/start-log-server.ts'
import { exitCodes } from '../base/exit-codes.ts'
import { formatFailure } from '../base/failure.ts'
import { globalsOf } from '../base/options.ts'
import { type Format, printStderr, writeJson, writeText } from '../base/output.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import type { Hangup } from './hangup.ts'
import { reloadOnHangup } from './reload.ts'
import { checkVariables } from './unknown-variables.ts'

/** Resolves after a graceful shutdown. @throws PORT_IN_USE, DATA_DIR_LOCKED, INVALID_CONFIG, … */
export async function start(
  flags: Readonly<Record<string, unknown>>,
  command: Command,
  hangup: Hangup,
): Promise<void> {
  const { format } = globalsOf(command)
  const file = readSettingsFile()
  const resolved = resolveSettings({ flags, env: process.env, file })
  declareMemoryLimit(resolved.memoryLimitBytes)
  tuneHeapGrowth()
  const { data, ...settings } = resolved
  const hasExplicitData =
    (flags['data'] ?? process.env[environmentName('data')] ?? file['data']) !== undefined
  // A memory loglet uses a data directory only if one was set explicitly.
  const options = { ...settings, ...(hasExplicitData ? { data } : {}) }
  const role = settings.node !== '' && !settings.roles.includes('broker') ? 'logserver' : 'broker'
  const logger = createLogger(settings.logLevel)
  for (const warning of checkVariables({ flags, env: process.env, file }, command).values())
    logger.warn({}, warning)
  if (flags['dryRun'] === true) {
    try {
      await printPlan(options, role, logger, format)
    } finally {
      await logger.flush()
    }
    return
  }
  const { promise: stopped, resolve: onRemoved } = Promise.withResolvers<void>()
  onStopSignal(() => onRemoved())
  const onFatal = (error: Error): void => {
    printStderr(formatFailure(error, format))
    process.exit(exitCodes.error)
  }
  const files = lowFileLimit()
  if (files !== undefined) logger.warn({ files, hint: fileLimitHint }, 'the open file limit is low')
  const reloadWith = reloadOnHangup(hangup, flags, resolved, logger)
  if (role === 'logserver') {
    const server = await startLogServer({ settings: resolved, logger, onFatal, onRemoved })
    const { url, node } = server
    reloadWith(server)
    if (format === 'json')
      await writeJson({ event: 'ready', url, pid: process.pid, data: server.data, node })
    else await writeText(`ready ${url} pid=${process.pid} data=${server.data} node=${node}\n`)
    await stopped
    await server.close()
    await logger.flush()
    return
  }
  const starting = startResolvedBroker({
    ...options,
    randomTopicIds: true,
    onCertificates: reloadCertificates => reloadWith({ reloadCertificates }),
    logger,
    onFatal,
    onRemoved,
  })
  // A node can wait a long time for its cluster, and has nothing to drain until it is ready.
  const running = await Promise.race([starting, stopped])
  if (running === undefined) process.exit(exitCodes.ok)
  reloadWith(running)
  await announce(running, format)
  // Node would write it only at a graceful exit, so a start after a crash would compile everything again.
  flushCompileCache()
  await stopped
  await running.close()
  await logger.flush()
}

/** @throws the error with which the start would fail */
async function printPlan(
  settings: Partial<Settings>,
  role: Role,
  logger: BrokerLogger,
  format: Format,
): Promise<void> {
  const { dryRun } = await import('../../start/dry-run.ts')
  const { plan, description, flags, conflict } = await dryRun(settings, role, logger)
  const lines = [`${plan}: ${description}`, ...flags.map(flag => `  ${flag.description}`)]
  if (format === 'json') await writeJson({ event: 'plan', plan, description, flags })
  else await writeText(`${lines.join('\n')}\n`)
  if (conflict !== undefined) throw conflict
}

function announce(running: RunningBroker, format: Format): Promise<void> {
  const { url, pid, data, loglet, zookeeperPort } = running
  const moment = running.broker.undo.servedMoment
  const past = moment && { position: moment.position, asOf: new Date(moment.time).toISOString() }
  if (format === 'json')
    return writeJson({ event: 'ready', url, pid, data, loglet, zookeeperPort, ...past })
  const asOf = past === undefined ? '' : ` position=${past.position} asOf=${past.asOf}`
  const ports = zookeeperPort === undefined ? '' : ` zookeeperPort=${zookeeperPort}`
  return writeText(`ready ${url} pid=${pid} data=${data} loglet=${loglet}${ports}${asOf}\n`)
}
