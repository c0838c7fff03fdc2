// Spreads a log server's replicas over its log directories, and knows which of them are on a disk that it has lost.

import type { FileLoglet } from '../file/file-loglet.ts'
import type { FileLogletProvider } from '../file/file-provider.ts'
import { hungIoMs } from '../file/io-monitor.ts'
import { dataDirId, type LogDir, logletsRoot } from '../file/log-dir.ts'
import { type LogDirsProvider, noTargetError } from '../file/log-dirs-provider.ts'
import { isNoSpace } from '../file/segment-create.ts'
import { makeDir } from '../metastore/atomic-file.ts'
import { segmentIdOf } from '../registry.ts'
import { isRemoved, readRemoved } from './removed-replicas.ts'
import {
  metadataFileName,
  type ReplicaMetadata,
  readMetadata,
  readReplicaDirs,
  writeMetadata,
} from './replica-metadata.ts'

/** Keeps a node's description small. The others are reported as these are replaced. */
const lostReportedMax = 1000

export class ReplicaDirs {
  private readonly provider: LogDirsProvider
  /** The directory id of each replica outside the data directory. */
  private readonly located: Map<string, string>
  /** The directories that have no stripe of the newest segment yet. */
  private rotation: { readonly segment: string; readonly dirs: LogDir[] } | undefined

  private constructor(provider: LogDirsProvider, located: Map<string, string>) {
    this.provider = provider
    this.located = located
  }

  static async open(provider: LogDirsProvider): Promise<ReplicaDirs> {
    const { all, data, lostIds } = provider.dirs
    const found = all.length + lostIds.size > 1 ? await readReplicaDirs(data.disk) : []
    const dirs = new ReplicaDirs(provider, new Map([...found].filter(([, id]) => id !== dataDirId)))
    await dirs.deleteRemoved()
    return dirs
  }

  /** The files in the data directory. */
  get dataFiles(): FileLogletProvider {
    return this.provider.filesOf(this.provider.dirs.data)
  }

  /** The replicas in directories that are offline or lost, newest first. */
  lost(): readonly string[] {
    const { dirs } = this.provider
    const isLost = (id: string): boolean => this.find(id) === undefined
    if (dirs.lostIds.size === 0 && !dirs.all.some(({ id }) => isLost(id))) return []
    const ids = [...this.located].flatMap(([id, dir]) => (isLost(dir) ? [id] : []))
    return ids.sort().reverse().slice(0, lostReportedMax)
  }

  /** The directory with this id; undefined if it is offline or lost. */
  find(dir: string): LogDir | undefined {
    const found = this.provider.dirs.get(dir)
    return found?.state === 'offline' ? undefined : found
  }

  /** The directories that get new replicas, by free space as of now. */
  async targets(): Promise<readonly LogDir[]> {
    const responsive = this.provider.dirs.all.filter(({ io }) => io.pendingMs < hungIoMs)
    await Promise.all(responsive.map(dir => dir.refresh()))
    return this.provider.dirs.targets()
  }

  /** Records the directory that a replica's metadata names now. */
  locate(id: string, dir: string): void {
    if (dir === dataDirId) this.located.delete(id)
    else this.located.set(id, dir)
  }

  /** Creates the files of a replica with `create`, and returns them with the `dir` for its metadata. */
  async create(
    id: string,
    create: (files: FileLogletProvider) => Promise<FileLoglet>,
  ): Promise<{ readonly loglet: FileLoglet; readonly dir?: string }> {
    for (;;) {
      const dir = this.choose(id)
      if (dir.id !== dataDirId) await dir.refresh()
      if (!this.provider.dirs.targets().includes(dir)) continue
      try {
        const loglet = await create(this.provider.filesOf(dir))
        if (dir.id === dataDirId) return { loglet }
        this.located.set(id, dir.id)
        return { loglet, dir: dir.id }
      } catch (error) {
        if (!isNoSpace(error)) throw error
        dir.onNoSpace()
        if (this.provider.dirs.usable().length === 0) throw error
        await this.provider.filesOf(dir).remove(id)
      }
    }
  }

  /** Durably makes a replica of the files that a standalone broker wrote to the directory `dir`. */
  async adopt(id: string, dir: string, metadata: ReplicaMetadata): Promise<void> {
    const { disk } = this.provider.dirs.data
    const isElsewhere = dir !== dataDirId
    await makeDir(disk, `${logletsRoot}/${id}`)
    await writeMetadata(disk, `${logletsRoot}/${id}`, isElsewhere ? { ...metadata, dir } : metadata)
    if (isElsewhere) this.located.set(id, dir)
  }

  /** @throws {LogletLostError} if the directory is lost; {LogletUnavailableError} if it is offline */
  filesOf(id: string, dir: string): FileLogletProvider {
    return this.provider.filesOf(this.provider.dirOf(id, dir))
  }

  /** Deletes the files of a replica from the directories that are not offline, except from the one named `kept`. */
  async remove(id: string, kept?: string): Promise<void> {
    const home = this.located.get(id) ?? dataDirId
    if (kept === undefined) this.located.delete(id)
    for (const dir of this.provider.dirs.all) {
      if (dir.id === kept || dir.state === 'offline') continue
      // A hung disk must not block the replicas of the others. The next start deletes what a move has left on it.
      if (dir.id !== home && dir.id !== dataDirId && dir.io.pendingMs >= hungIoMs) continue
      const files = this.provider.filesOf(dir)
      await (dir.id === dataDirId ? files.clear(id, metadataFileName) : files.remove(id))
    }
  }

  /** Deletes the replicas that were removed or replaced while their directory was offline, or just before a crash. */
  private async deleteRemoved(): Promise<void> {
    const { all, data } = this.provider.dirs
    for (const dir of all) {
      if (dir === data || dir.state === 'offline') continue
      const removed = await readRemoved(data.disk)
      for (const id of await dir.disk.list(logletsRoot)) {
        if (this.located.get(id) === dir.id) continue
        const metadata = await readMetadata(data.disk, `${logletsRoot}/${id}`).catch(
          (): ReplicaMetadata => ({}),
        )
        const isReplaced = metadata?.complete === true && metadata.dir !== dir.id
        const hasTombstone =
          metadata === undefined ? isRemoved(removed, id) : metadata.removed === true
        if (hasTombstone || isReplaced) await this.provider.filesOf(dir).remove(id)
      }
    }
  }

  /** The stripes of a segment go to different directories, starting with the one that has the most free space. */
  private choose(id: string): LogDir {
    const segment = segmentIdOf(id)
    const targets = this.provider.dirs.targets()
    const unused = this.rotation?.segment === segment ? this.rotation.dirs : []
    const candidates = targets.filter(dir => unused.includes(dir))
    const [dir, ...dirs] = candidates.length > 0 ? candidates : targets
    if (dir === undefined) throw noTargetError()
    this.rotation = { segment, dirs }
    return dir
  }
}
