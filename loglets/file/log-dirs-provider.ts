// The `file` provider over several log directories. The placement of a loglet is the id of its directory.
//
// A log that is entirely in the data directory has no placement, as in releases without log directories.

import {
  LogletLostError,
  type LogletParams,
  type LogletProperties,
  type LogletProvider,
  LogletUnavailableError,
  type PlaceRequest,
} from '../contract.ts'
import type { SyncReport } from './appender.ts'
import type { FileLoglet } from './file-loglet.ts'
import { FileLogletProvider, type FileLogletProviderOptions } from './file-provider.ts'
import { dataDirId, type LogDir, logletsRoot } from './log-dir.ts'
import type { LogDirs } from './log-dirs.ts'
import { OpenFiles } from './open-files.ts'
import { isNoSpace } from './segment-create.ts'

export interface LogDirsProviderOptions
  extends Omit<FileLogletProviderOptions, 'disk' | 'root' | 'observe' | 'guard'> {
  readonly dirs: LogDirs
  readonly observe?: (report: SyncReport, dir: LogDir) => void
}

export class LogDirsProvider implements LogletProvider {
  readonly kind = 'file'
  readonly scope = 'node'
  readonly volatile = false
  readonly dirs: LogDirs
  private readonly options: LogDirsProviderOptions

  constructor(options: LogDirsProviderOptions) {
    this.dirs = options.dirs
    this.options = { openFiles: new OpenFiles(), ...options }
  }

  validate(params: LogletParams): void {
    this.filesOf(this.dirs.data).validate(params)
  }

  properties(params: LogletParams): LogletProperties {
    return this.filesOf(this.dirs.data).properties(params)
  }

  width(): number {
    return this.dirs.targets().length
  }

  /** Round-robin, starting with the directory that has the most free space. */
  place(_: LogletParams, { leaf }: Pick<PlaceRequest, 'leaf'>): string {
    const targets = this.dirs.targets()
    const dir = targets[leaf % targets.length]
    if (dir === undefined) throw noTargetError()
    return targets.length === 1 && dir.id === dataDirId ? '' : dir.id
  }

  async create(id: string, params: LogletParams): Promise<FileLoglet> {
    // Nothing may be written to the mount point of a disk that was unmounted since the last check.
    if (params.placement) await this.dirs.get(params.placement)?.refresh()
    const dir = this.dirOf(id, params.placement)
    try {
      return await this.filesOf(dir).create(id, params)
    } catch (error) {
      if (isNoSpace(error)) dir.onNoSpace()
      throw error
    }
  }

  async open(id: string, params: LogletParams): Promise<FileLoglet> {
    return this.filesOf(this.dirOf(id, params.placement)).open(id, params)
  }

  async remove(id: string, params: LogletParams): Promise<void> {
    if (this.dirs.get(params.placement || dataDirId) !== undefined)
      await this.filesOf(this.dirOf(id, params.placement)).remove(id)
  }

  /**
   * The directory of a loglet.
   * @throws {LogletLostError} if the directory is gone for good
   * @throws {LogletUnavailableError} if it is offline
   */
  dirOf(id: string, placement: string | undefined): LogDir {
    const dir = this.dirs.get(placement || dataDirId)
    if (dir === undefined)
      throw new LogletLostError(
        `loglet ${id} was in the log directory ${placement}, which is lost`,
        'unknown',
      )
    if (dir.problem !== undefined) throw new LogletUnavailableError(dir.problem)
    return dir
  }

  /** The provider for a single directory. */
  filesOf(dir: LogDir): FileLogletProvider {
    const { dirs, observe, ...options } = this.options
    return new FileLogletProvider({
      ...options,
      disk: dir.disk,
      root: logletsRoot,
      guard: dirs.guardOf(dir),
      observe: report => {
        dir.onSynced(report.bytes)
        dir.appendSyncs.add(report.ms)
        observe?.(report, dir)
      },
    })
  }
}

export function noTargetError(): LogletUnavailableError {
  return new LogletUnavailableError(
    'all log directories are offline or cordoned: add one to logDirs',
  )
}
