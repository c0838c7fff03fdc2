// Opens, locks, adds and removes the log directories of a data directory, and keeps their states current.
//
// Guarantees: a configuration that is rejected initializes nothing. Only the listed paths are written to, so a copy of
// the data directory does not reach the original's log directories through its records.

import { setMaxListeners } from 'node:events'
import { dataDirId, LogDir, logletsRoot } from '../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../loglets/file/log-dirs.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { sleepUntilTick } from '../../../loglets/ports/ticks.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { Settings } from '../config/settings.ts'
import type { DataDirectory } from './data-directory.ts'
import { DirectoryOrigin } from './directory-origin.ts'
import { lockFullDirectory } from './emergency-space.ts'
import {
  checkPaths,
  type LogDirRecord,
  readIdentity,
  readRecords,
  realPathOf,
  writeIdentity,
  writeRecords,
} from './log-dir-files.ts'
import { logDirChanges } from './log-dir-logger.ts'
import { type LogDirPlan, planLogDirs } from './log-dir-plan.ts'
import { monitorUsage } from './log-dir-usage.ts'
import { LogThrottle } from './log-throttle.ts'
import type { BrokerLogger } from './logger.ts'
import { checkLostDirs, type FindLosses } from './lost-log-dirs.ts'
import { makeDirectory, unwritable } from './make-directory.ts'
import { withPacedRemoval } from './paced-removal.ts'
import { restrictAccess } from './restrict-access.ts'

export type LogDirSettings = Pick<Settings, 'logDirs' | 'lostLogDirs'>

export interface LogDirManagerOptions {
  readonly directory: DataDirectory
  /** True on a cluster node, which runs without a missing directory because other nodes have its replicas. */
  readonly isReplicated: boolean
  /** The ids of the directories that hold part of the log. */
  readonly used: () => Promise<ReadonlySet<string>>
  readonly logger: BrokerLogger
  /** Called if another process takes over a directory. */
  readonly onFatal: (error: Error) => void
}

const refreshIntervalMs = 1000

export class LogDirManager {
  readonly dirs: LogDirs
  private readonly options: LogDirManagerOptions
  private records: readonly LogDirRecord[]
  /** Releases the lock of each open directory, by id. */
  private readonly locks = new Map<string, () => void>()
  /** The directories whose usage is monitored. */
  private readonly measured = new WeakSet<LogDir>()
  private readonly closing = new AbortController()
  private readonly refreshing = new Map<LogDir, Promise<void>>()
  /** Serializes changes. */
  private readonly queue = new SerialQueue()

  private constructor(options: LogDirManagerOptions) {
    this.options = options
    const { path } = options.directory
    this.dirs = new LogDirs(dirAt({ id: dataDirId, path }))
    this.records = readRecords(path)
    // One listener per directory.
    setMaxListeners(0, this.closing.signal)
  }

  /** @throws INVALID_CONFIG, LOG_LOST, DATA_DIR_FOREIGN, DATA_DIR_LOCKED, DATA_DIR_UNWRITABLE, UNSUPPORTED_VERSION */
  static async open(
    settings: LogDirSettings,
    options: LogDirManagerOptions,
  ): Promise<LogDirManager> {
    const manager = new LogDirManager(options)
    // A disk can already hang during the start.
    logDirChanges(manager.dirs, nodeClock, options.logger, manager.closing.signal)
    try {
      await manager.configure(settings)
    } catch (error) {
      await manager.close()
      throw error
    }
    void manager.monitor()
    return manager
  }

  /** Applies the settings, also while the log is in use. @throws as `open` */
  configure(settings: LogDirSettings, findLosses?: FindLosses): Promise<void> {
    return this.serialize(() => this.apply(settings, findLosses))
  }

  /**
   * Keeps new loglets out of the directory with this path or id, durably, until it is removed from `logDirs`.
   * @throws INVALID_REQUEST
   */
  cordon(name: string): Promise<LogDir> {
    return this.serialize(async () => {
      const { dirs } = this
      const invalid = (message: string, hint: string): LogloomError =>
        new LogloomError('INVALID_REQUEST', message, { dir: name }, { hint })
      // A client's text is only compared: it never reaches the file system.
      const dir = dirs.all.find(({ id, path }) => [id, path, `${path}/`].includes(name))
      if (dir === undefined)
        throw invalid(
          `${JSON.stringify(name.slice(0, 200))} is not a log directory`,
          `use one of ${dirs.all.map(({ path }) => path).join(', ')}`,
        )
      if (dirs.usable().every(other => other === dir))
        throw invalid(
          `${dir.path} cannot be drained: no other log directory is online and has free space`,
          'add one to logDirs first',
        )
      const { id, path } = dir
      const others = this.records.filter(record => record.id !== id)
      if (!dir.isCordoned) this.save([...others, { id, path, cordoned: true }])
      dir.isCordoned = true
      return dir
    })
  }

  /** Releases the locks. Close the log first. Idempotent. */
  async close(): Promise<void> {
    this.closing.abort()
    await Promise.allSettled([this.queue.settled(), ...this.refreshing.values()])
    for (const release of this.locks.values()) release()
    this.locks.clear()
  }

  private async apply(settings: LogDirSettings, findLosses?: FindLosses): Promise<void> {
    const { directory, isReplicated, logger } = this.options
    const listed = checkPaths(settings.logDirs, directory.path)
    const paths = listed.filter(path => path !== directory.path)
    const hasOthers = paths.length + this.records.length + settings.lostLogDirs.length > 0
    // The fingerprint of a new data directory is not recorded yet.
    if (paths.length > 0) directory.origin.updateRecord(true)
    const used = hasOthers || !isReplicated ? await this.options.used() : new Set<string>()
    const { records } = this
    const plan = planLogDirs({ directory, records, paths, lostIds: settings.lostLogDirs, used })
    const isDataListed = listed.length === 0 || paths.length < listed.length
    const [first] = plan.missing
    const isEmpty = !isDataListed && plan.found.length + plan.fresh.length === 0
    if (first !== undefined && (!isReplicated || isEmpty)) throw first.error
    await this.checkOpenDirs(plan)
    const declared = records.filter(
      ({ id, lost }) => !lost && used.has(id) && settings.lostLogDirs.includes(id),
    )
    const unchecked = isReplicated ? await checkLostDirs(declared, findLosses, logger) : []

    const found: LogDirRecord[] = []
    const missing = [...plan.missing]
    for (const record of plan.found)
      try {
        found.push(await this.attach(record))
      } catch (error) {
        // A failing disk is often remounted read-only.
        if (!isReplicated || (error as LogloomError).code !== 'DATA_DIR_UNWRITABLE') throw error
        missing.push({ record, error: error as LogloomError })
      }
    for (const path of plan.fresh) found.push(await this.attach({ id: nodeRandom.hex(8), path }))
    const kept = [...found, ...missing.map(({ record }) => record)]
    // Removing a directory from the list ends its cordon. Draining the only one is not possible.
    const data = records.filter(({ id }) => id === dataDirId && isDataListed && found.length > 0)
    const lost = plan.lost.map(({ id, path, ...flags }) => ({
      id,
      path,
      ...(!unchecked.includes(id) && flags),
    }))
    this.save([...data, ...kept, ...lost])
    this.dirs.lostIds = new Set(plan.lost.map(({ id }) => id))

    for (const dir of this.dirs.all)
      if (dir.id === dataDirId) dir.isCordoned = !isDataListed || data.length > 0
      else if (!kept.some(({ id }) => id === dir.id)) this.detach(dir)
    for (const record of found)
      if (this.dirs.get(record.id)?.isOpen !== true) this.dirs.add(dirAt(record))
    for (const { record, error } of missing) {
      if (this.dirs.get(record.id)?.isOpen === true) continue
      this.dirs.add(dirAt(record, `${error.hint}: ${error.message}`))
      logger.error({ code: error.code, hint: error.hint }, error.message)
    }
    await Promise.all(this.dirs.all.map(dir => this.refresh(dir)))
    for (const dir of this.dirs.all) {
      if (!dir.isOpen || this.measured.has(dir)) continue
      this.measured.add(dir)
      // Not awaited on close: it only reads, and a failed disk may block it.
      void monitorUsage(this.dirs, dir, nodeClock, this.closing.signal)
    }
  }

  /** An open directory keeps its path, and can be removed only once it is empty. @throws INVALID_CONFIG */
  private async checkOpenDirs({ found, missing, lost }: LogDirPlan): Promise<void> {
    for (const dir of this.dirs.all) {
      if (dir.id === dataDirId || !dir.isOpen) continue
      const path = found.find(({ id }) => id === dir.id)?.path
      if (path !== undefined && realPathOf(path) !== realPathOf(dir.path))
        throw invalidConfig(`${dir.path} is in use, and now at ${path}`, 'logDirs', 'restart')
      if (path !== undefined) continue
      if (this.options.isReplicated && lost.some(({ id }) => id === dir.id)) continue
      if (dir.state === 'offline') {
        if (this.options.isReplicated || missing.some(({ record }) => record.id === dir.id))
          continue
        throw invalidConfig(`${dir.path} is offline, but in use`, 'logDirs', 'restart')
      }
      const [loglet] = await dir.disk.list(logletsRoot)
      if (loglet !== undefined)
        throw invalidConfig(
          `the log directory ${dir.path} cannot be removed: it holds the loglet ${loglet}`,
          'logDirs',
          `drain it first with \`logloom log move --from-dir ${dir.path}\`` +
            (this.options.isReplicated
              ? `; to discard what is left, add ${dir.id} to lostLogDirs`
              : ''),
        )
    }
  }

  /** Locks the directory, and makes this data directory its owner. */
  private async attach(record: LogDirRecord): Promise<LogDirRecord> {
    const { id, path } = record
    if (this.locks.has(id)) return record
    const { directory, logger, onFatal } = this.options
    const onLost = (): void =>
      onFatal(new LogloomError('DATA_DIR_LOCKED', `${path} was taken over by another process`))
    let release: (() => void) | undefined
    try {
      release = await lockFullDirectory(makeDirectory(path), onLost)
      const identity = readIdentity(path)
      if (identity !== undefined && identity.id !== id)
        throw new LogloomError('DATA_DIR_LOCKED', `${path} was initialized by another process`)
      const origin = new DirectoryOrigin(path)
      const { fingerprint } = directory.origin
      if (identity === undefined || origin.isCopy) origin.claim(false)
      if (identity?.fingerprint !== fingerprint)
        writeIdentity(path, { id, store: directory.store, fingerprint })
      makeDirectory(`${path}/${logletsRoot}`)
      await withTimeout(nodeClock, refreshIntervalMs, restrictAccess(path, logger), () => undefined)
      // The first failed sync of a replica would end the process again. A hung one is reported once it is in use.
      await withTimeout(nodeClock, refreshIntervalMs, nodeDisk(path).syncDir('.'), () => undefined)
      if (identity === undefined) logger.info({ id, path }, 'initialized a log directory')
    } catch (error) {
      release?.()
      throw unwritable(path, `cannot use the log directory ${path}`, error)
    }
    this.locks.set(id, release)
    return record
  }

  private detach({ id, path }: LogDir): void {
    this.dirs.remove(id)
    this.locks.get(id)?.()
    this.locks.delete(id)
    this.options.logger.info({ id, path }, 'removed a log directory')
  }

  private save(records: readonly LogDirRecord[]): void {
    if (JSON.stringify(records) !== JSON.stringify(this.records))
      writeRecords(this.options.directory.path, records)
    this.records = records
  }

  /** Refreshes the directories until closed. A hung disk does not delay the others. */
  private async monitor(): Promise<void> {
    const { signal } = this.closing
    const throttle = new LogThrottle(nodeClock)
    for (;;) {
      await sleepUntilTick(nodeClock, refreshIntervalMs, signal)
      if (signal.aborted) return
      for (const dir of this.dirs.all.filter(each => !this.refreshing.has(each))) {
        this.refresh(dir).catch(({ message: error }: Error) => {
          if (!throttle.isDue) return
          this.options.logger.warn({ path: dir.path, error }, 'cannot write to a log directory')
        })
      }
    }
  }

  private refresh(dir: LogDir): Promise<void> {
    const running =
      this.refreshing.get(dir) ??
      this.dirs.refreshOne(dir).finally(() => this.refreshing.delete(dir))
    this.refreshing.set(dir, running)
    return running
  }

  private serialize<T>(work: () => Promise<T>): Promise<T> {
    return this.queue.run(() => {
      if (this.closing.signal.aborted)
        throw new LogloomError('SHUTTING_DOWN', 'the node is stopping')
      return work()
    })
  }
}

function dirAt({ id, path, cordoned }: LogDirRecord, problem?: string): LogDir {
  const disk = withPacedRemoval(nodeDisk(path), path, nodeClock)
  const dir = new LogDir({ id, path, disk, clock: nodeClock, problem })
  dir.isCordoned = cordoned === true
  return dir
}
