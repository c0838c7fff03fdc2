// What the runner needs to know from git.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { rootDirectory } from '../repo/sources.ts'
import { resultsFile } from './results.ts'

export interface Change {
  readonly file: string
  /** The closest folder around the file that has a README, or else the file's top-level folder. */
  readonly area: string
  /** 0 if it is uncommitted, 1 in the newest commit, and so on. */
  readonly age: number
}

/** Enough to be unique, and the same in each clone. */
const hashLength = 10

export class History {
  readonly #directory: string
  /** From the newest to the oldest. */
  readonly #commits: readonly string[]
  readonly #ages: ReadonlyMap<string, number>

  constructor(directory = rootDirectory) {
    this.#directory = directory
    this.#commits = this.#git('rev-list', '--topo-order', 'HEAD').map(each =>
      each.slice(0, hashLength),
    )
    this.#ages = new Map(this.#commits.map((commit, i) => [commit, i + 1]))
  }

  get head(): string {
    return this.#commits[0] ?? ''
  }

  /** @returns 1 for the newest commit, or `Infinity` for one that HEAD does not have, as after a rebase */
  age(commit: string | undefined): number {
    return this.#ages.get(commit ?? '') ?? Number.POSITIVE_INFINITY
  }

  /** @throws if `revision` is not HEAD or one of its ancestors */
  resolve(revision: string): string {
    const [commit] = this.#git('rev-list', '-1', '--ignore-missing', revision, '--')
    const hash = commit?.slice(0, hashLength) ?? ''
    if (!this.#ages.has(hash)) throw new Error(`"${revision}" is not HEAD or an ancestor of it`)
    return hash
  }

  /** The newest commit that changed a file. */
  lastChange(file: string): string {
    return this.#git('rev-list', '-1', 'HEAD', '--', file)[0]?.slice(0, hashLength) ?? this.head
  }

  /** Whether the working tree is still the commit `head`, apart from the results. */
  isClean(): boolean {
    return (
      this.#git('rev-parse', 'HEAD').join().startsWith(this.head) && this.uncommitted().length === 0
    )
  }

  /** The changes after a commit, from the newest to the oldest. */
  changesSince(commit: string): readonly Change[] {
    const changes = this.uncommitted().map(file => this.#change(file, 0))
    const format = ['--topo-order', '--name-only', '--no-renames', '--format=/%H']
    let age = 0
    for (const line of this.#git('log', ...format, `${commit}..HEAD`)) {
      if (line.startsWith('/')) age = this.age(line.slice(1, 1 + hashLength))
      else if (line !== resultsFile) changes.push(this.#change(line, age))
    }
    return changes
  }

  #change(file: string, age: number): Change {
    let area = file
    while (area.includes('/') && !existsSync(join(this.#directory, area, 'README.md'))) {
      area = dirname(area)
    }
    return { file, area, age }
  }

  /** The files with uncommitted changes, apart from the results. */
  uncommitted(): readonly string[] {
    return this.#git('status', '--porcelain', '--no-renames', '--untracked-files=all')
      .map(line => line.slice('XY '.length))
      .filter(file => file !== resultsFile)
  }

  #git(...args: readonly string[]): readonly string[] {
    const options = { cwd: this.#directory, encoding: 'utf8', maxBuffer: 256 << 20 } as const
    return execFileSync('git', args, options).split('\n').filter(Boolean)
  }
}
