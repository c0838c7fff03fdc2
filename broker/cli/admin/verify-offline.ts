// `logloom log verify --data DIR`: reads the whole log of a stopped broker.
//
// Guarantees: the directory lock is held, so no broker can start meanwhile. A directory without a log is rejected, not
// initialized. Repairs made while opening the log, such as truncating a torn tail, happen in memory only: no log file
// changes. The state store is not checked.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Chain, decodeChain, type Segment } from '../../../loglets/chain.ts'
import {
  LogletError,
  LogletLostError,
  type LogletProvider,
  lsn,
} from '../../../loglets/contract.ts'
import { backendOf } from '../../../loglets/durability.ts'
import { dirIdsOf } from '../../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../../loglets/file/log-dirs-provider.ts'
import { MemoryLogletProvider } from '../../../loglets/memory/memory-provider.ts'
import { FileMetaStore } from '../../../loglets/metastore/file.ts'
import { forkLog } from '../../../loglets/metastore/fork.ts'
import type { MetaStore } from '../../../loglets/metastore/metastore.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { overlayDisk } from '../../../loglets/ports/overlay-disk.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { leafKindOf } from '../../../loglets/spec.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { resolveSettings } from '../../applications/settings.ts'
import { LogletModules } from '../../core/backends/loglet-modules.ts'
import type { VerifyResult } from '../../core/engine/verify-log.ts'
import { type DataDirectory, openDataDirectory } from '../../core/host/data-directory.ts'
import { inspectLogDirs } from '../../core/host/log-dir-inspection.ts'
import { silentLogger } from '../../core/host/logger.ts'
import { currentBootId } from '../../core/host/process-liveness.ts'
import { readSettingsFile } from '../../core/host/settings-file.ts'
import { toLogloomError } from '../../start/startup-errors.ts'

const readBytes = 4 << 20
const memoryBytesMax = 1 << 20

/**
 * Verifies a data directory. `onProgress` receives the number of positions read and the total. `logDirs`
 * defaults to the paths that the broker used last. `logletModules` defaults to that setting, and is loaded only if
 * the log has other kinds than `file` and `memory`.
 * @throws INVALID_REQUEST if it contains no log, DATA_DIR_LOCKED, DATA_DIR_NEWER
 */
export async function verifyOffline(
  data: string,
  onProgress: (done: number, total: number) => void = () => {},
  logDirs?: readonly string[],
  logletModules?: string,
): Promise<VerifyResult> {
  if (!existsSync(join(data, 'VERSION')) || !existsSync(join(data, 'metastore'))) {
    const hint = 'use the directory that was passed to `logloom start --data`'
    throw new LogloomError('INVALID_REQUEST', `${data} contains no log`, {}, { hint })
  }
  const directory = await openDataDirectory(data)
  const modules = new LogletModules(silentLogger)
  try {
    if (directory.clusterId !== undefined)
      throw new LogloomError(
        'INVALID_REQUEST',
        `${data} belongs to node ${directory.nodeId} of cluster ${directory.clusterId}: ` +
          'a single node cannot determine the log tail',
        {},
        { hint: 'start the nodes and run `logloom log verify --url …` against one of them' },
      )
    const log = await openLog(directory, logDirs, async () => {
      const sources = {
        flags: { logletModules },
        env: { LOGLOOM_LOGLET_MODULES: process.env['LOGLOOM_LOGLET_MODULES'] },
        file: { logletModules: readSettingsFile()['logletModules'] },
      }
      await modules.load(resolveSettings(sources).logletModules)
      return modules.providers
    })
    try {
      return await readAll(log, onProgress)
    } finally {
      await log.close()
    }
  } catch (error) {
    throw error instanceof LogletError ? toLogloomError(error) : error
  } finally {
    await modules.close()
    directory.release()
  }
}

async function openLog(
  directory: DataDirectory,
  logDirs: readonly string[] | undefined,
  loadProviders: () => Promise<readonly LogletProvider[]>,
): Promise<VirtualLog> {
  const { path } = directory
  const disk = overlayDisk(nodeDisk(path))
  const metaStore = new FileMetaStore({ disk, dir: 'metastore' })
  const { value } = await metaStore.read()
  if (value === undefined) throw new LogloomError('INVALID_REQUEST', `${path} contains no log`)
  const { segments } = decodeChain(value)
  const onFatal = (error: Error): never => {
    throw error
  }
  const boot = currentBootId()
  const dirs = inspectLogDirs(directory, logDirs, new Set(segments.flatMap(dirIdsOf)))
  const file = new LogDirsProvider({ dirs, clock: nodeClock, boot, onFatal })
  const local = [file, new MemoryLogletProvider({ bytesMax: memoryBytesMax })]
  const isLocal = ({ spec }: Segment): boolean =>
    local.some(({ kind }) => kind === leafKindOf(spec))
  const loaded = segments.every(isLocal) ? [] : await loadProviders()
  const registry = new LogletRegistry([...local, ...loaded])
  const remote = segments.find(({ spec }) => backendOf(spec) !== undefined && !registry.knows(spec))
  if (remote !== undefined) {
    const hint =
      'start a broker on the directory, and run `logloom log verify --url …` against it; ' +
      'for a custom loglet, pass --loglet-modules'
    const message = `segment ${remote.index} is on ${remote.spec}, not in ${path}`
    throw new LogloomError('INVALID_REQUEST', message, {}, { hint })
  }
  const ports = { clock: nodeClock, random: nodeRandom }
  // A module's store has no overlay. Without the notes no orphan is deleted there, and a fork creates no loglet.
  let chain: MetaStore = { read: () => metaStore.read(), write: metaStore.write.bind(metaStore) }
  if (!isLocal(segments.at(-1) as Segment)) {
    const readChain = async (): Promise<Chain> => decodeChain(value)
    chain = await forkLog({ readChain, registry, ports, spec: 'memory' }).catch(error => {
      // Opening the log reports the loss.
      if (error instanceof LogletLostError) return chain
      throw error
    })
  }
  return VirtualLog.open({ ...ports, metaStore: chain, registry, initialSpec: 'file' })
}

async function readAll(
  log: VirtualLog,
  onProgress: (done: number, total: number) => void,
): Promise<VerifyResult> {
  const end = await log.checkTail()
  const damaged: VerifyResult['damaged'][number][] = []
  let entries = 0
  let bytes = 0
  const start = log.trimPoint
  for (let at: number = start; at < end; ) {
    onProgress(at - start, end - start)
    const before = at
    for (const item of await log.readNext(lsn(at), end, readBytes)) {
      if (item.kind === 'entry') {
        entries++
        bytes += item.bytes.length
        at = item.lsn + 1
        continue
      }
      if (item.gap === 'lost') {
        const detail = 'the loglet cannot read these positions'
        damaged.push({ from: item.from, to: item.to, kind: item.gap, detail })
      }
      at = item.to
    }
    if (at === before) throw new LogloomError('INTERNAL', `position ${at} cannot be read`)
  }
  return { ok: damaged.length === 0, entries, bytes, damaged }
}
