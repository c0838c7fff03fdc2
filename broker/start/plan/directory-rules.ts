// The rejections of plan-start.ts that follow from the data directory. Each function is pure, and throws its rejection.

import type { Chain } from '../../../loglets/chain.ts'
import type { Note } from '../../../loglets/metastore/metastore.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { invalidConfig } from '../../core/config/setting-value.ts'
import { flagName, type Settings } from '../../core/config/settings.ts'
import { promotedError } from '../../core/engine/mirror/mirror-status.ts'
import { checkMembership, type Membership, readOnlyOwner } from '../../core/host/cluster-file.ts'
import type { DirectoryFacts } from './facts.ts'

const restoreHint = 'restore the metastore directory from the same backup as the loglets'

/** Applies to a broker that keeps nothing on disk. */
export function requireNoDiskSettings({
  logDirs = [],
  node = '',
  tierTo = '',
}: Partial<Settings>): void {
  if (node !== '') {
    throw invalidConfig('a cluster node needs a data directory', 'data', 'pass --data')
  }
  // The chain is in memory too, so tiered segments could never be found again.
  const name = logDirs.length > 0 ? 'logDirs' : tierTo && 'tierTo'
  if (name === '') return
  throw invalidConfig(`${name} needs a data directory`, name, `pass --data, or remove ${name}`)
}

export function requireOwner({ path, owner }: DirectoryFacts, membership: Membership): void {
  if (owner !== undefined) checkMembership(path, owner, membership)
}

/** A directory that has loglets or a state, but no chain, is corrupt rather than new. */
export function requireNoRecords({ path, loglets, notes, hasState }: DirectoryFacts): void {
  requireNoOrphans(loglets, notes)
  if (!hasState) return
  const message = `${path} has a state but no chain in metastore/: it was deleted or never restored`
  throw new LogloomError('LOG_LOST', message, { path }, { hint: restoreHint })
}

/** An interrupted first start leaves loglets that are recorded as pending. */
export function requireNoOrphans(loglets: readonly string[], pending: readonly Note[]): void {
  const orphans = loglets.filter(
    loglet => !pending.some(({ id }) => loglet === id || loglet.startsWith(`${id}.`)),
  )
  if (orphans.length === 0) return
  throw new LogloomError(
    'LOG_LOST',
    `there are ${orphans.length} loglets but no chain in metastore/: it was deleted or never restored`,
    { loglets: orphans.slice(0, 10) },
    { hint: restoreHint },
  )
}

/** A drill empties its directory. */
export function requireDrillDirectory({ path, owner }: DirectoryFacts): void {
  if (owner === undefined || owner.clusterId === readOnlyOwner.clusterId) return
  const hint = 'give the read-only broker an empty --data of its own'
  throw foreign(path, 'belongs to a broker that writes', hint)
}

/** The directory must be a cache, or have no data. */
export function requireCache(directory: DirectoryFacts): void {
  const { path, owner, content, loglets, hasState, seen } = directory
  if (owner?.clusterId === readOnlyOwner.clusterId) {
    throw foreign(path, 'belongs to a read-only broker', 'delete it, or choose another --data')
  }
  if (owner?.storage === undefined && (loglets.length > 0 || hasState)) {
    const hint = 'restore its metastore directory from a backup, or choose another --data'
    throw foreign(path, 'holds a log, but not its metastore', hint)
  }
  if (content.kind === 'log' || (hasState && seen === undefined)) {
    const hint = 'start that log without --storage, or choose another --data'
    throw foreign(path, 'holds a log that is not in a bucket', hint)
  }
}

/** A cache may be deleted, which must not lose a secret. A cluster also keeps its name. */
export function requireMovable(settings: Settings, directory: DirectoryFacts): void {
  const { path, owner, content, secrets } = directory
  if (content.kind === 'expected') throw unfinishedHandoverError(directory)
  if (settings.promote) {
    const hint = 'promote the mirror with an empty --data'
    throw invalidConfig(`${path} holds a log of its own; nothing was changed`, 'promote', hint)
  }
  const { clusterId = settings.clusterId } = owner ?? {}
  if (clusterId !== settings.clusterId) {
    throw invalidConfig(
      `${path} belongs to cluster ${clusterId}, but clusterId is ${settings.clusterId}; nothing was changed`,
      'clusterId',
      `pass --cluster-id ${clusterId}`,
    )
  }
  for (const { setting, localPath, purpose, isLocal, supplied } of secrets) {
    if (supplied !== 'inside' && (!isLocal || supplied === 'same')) continue
    const file = supplied === 'inside' ? settings[setting] : localPath
    throw invalidConfig(
      `${file} is ${purpose}, but with storage the directory is only a cache; nothing was changed`,
      setting,
      `copy it out of the directory and pass --${flagName(setting)} COPY, or delete it to give it up`,
    )
  }
}

/** A bucket stores no secrets, and a generated admin token would invalidate the operator's and all minted ones. */
export function requireAdminToken({ secrets, owner, content }: DirectoryFacts): void {
  const token = secrets.find(({ setting }) => setting === 'adminTokenFile')
  if (token === undefined) return
  // Once the handover has begun, the directory's token has passed this check.
  if (
    token.supplied === 'none' &&
    token.isLocal &&
    owner !== undefined &&
    content.kind === 'empty'
  ) {
    throw invalidConfig(
      `adminTokenFile: no file is set, and an earlier start may have generated ${token.localPath}; nothing was changed`,
      'adminTokenFile',
      "pass the --admin-token-file of the bucket's brokers, even if it is that file",
    )
  }
  const isMissing = token.supplied === 'missing'
  if (!isMissing && (token.supplied !== 'none' || token.isLocal)) return
  throw invalidConfig(
    `adminTokenFile: ${isMissing ? 'the file does not exist' : 'no file is set'}, and with a new admin token, ` +
      'the present one and all minted tokens would be rejected; nothing was changed',
    'adminTokenFile',
    "pass the --admin-token-file of the bucket's brokers, and their other secret files; if there is none, run " +
      '`(umask 077; echo lla_$(openssl rand -hex 32) > FILE)`',
  )
}

/** Whether the log needs the key is known only after the handover, so a mistyped path must not reach that. */
export function requireProofKey({ proofKeyFile }: Settings, { secrets }: DirectoryFacts): void {
  if (secrets.find(({ setting }) => setting === 'proofKeyFile')?.supplied !== 'missing') return
  throw invalidConfig(
    `proofKeyFile: there is no file ${proofKeyFile}; nothing was changed`,
    'proofKeyFile',
    "pass the file of the bucket's brokers; if they had none, omit --proof-key-file for this start",
  )
}

/** The chain records it once the primary has found its mirror promoted. */
export function requireUnfenced({ mirror }: Chain, { removeMirror }: Settings): void {
  if (mirror?.failure === 'promoted' && mirror.id !== removeMirror) throw promotedError(mirror)
}

export function unfinishedHandoverError({ path }: DirectoryFacts): LogloomError {
  const hint = 'repeat that start, with the same --from-storage'
  return foreign(path, 'was taking a log out of a bucket when its broker stopped', hint)
}

function foreign(path: string, problem: string, hint: string): LogloomError {
  const message = `${path} ${problem}; nothing in it was changed`
  return new LogloomError('DATA_DIR_FOREIGN', message, { path }, { hint })
}
