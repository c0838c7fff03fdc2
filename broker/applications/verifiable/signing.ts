// Signs checkpoints. The private key is a file, and is in no log or snapshot; the state has only its public half.
//
// Guarantees: a tree is signed with one key under one origin until it is reset. A copy of a data directory or of a
// bucket signs nothing before the log has recorded the copy, which changes all origins.

import { createPrivateKey, hash, type KeyObject } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { invalidConfig } from '../../core/config/setting-value.ts'
import { secretFile } from '../../core/security/secret-file.ts'
import { commandOf } from '../../core/state/application.ts'
import { heapWeights } from '../../core/state/heap-size.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ClusterContext } from '../../service/context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { type Tree, treeLevels } from './state/tree.ts'
import {
  type Signer,
  type VerifiableCommand,
  type VerifiableMachine,
  verifiableState,
} from './state/verifiable-machine.ts'
import {
  encodePublicKey,
  formatVerifierKey,
  newSigningKey,
  signCheckpoint,
} from './tlog/checkpoint.ts'
import { type Frontier, rootOf } from './tlog/merkle.ts'
import { formatOrigin } from './tlog/origin.ts'

interface SigningKey {
  readonly privateKey: KeyObject
  readonly publicKey: string
}

const setting = 'proofKeyFile'
const idBytes = 12
const createHint = `create one with \`(umask 077; openssl genpkey -algorithm ed25519 -out FILE)\``
const wrongKeyHint =
  'give all brokers the original key with --proof-key-file, or change the key with `logloom proof reset`'

export class Signing {
  private readonly context: ClusterContext
  private readonly machine: VerifiableMachine
  /** Empty if there is neither a setting nor a data directory. */
  private readonly path: string
  private loaded: SigningKey | undefined

  /** @throws INVALID_CONFIG if `proofKeyFile` is set but unusable */
  constructor(context: ClusterContext) {
    const { broker, directory, settings } = context
    this.context = context
    this.machine = broker.machineOf(verifiableState)
    this.path = settings.proofKeyFile || (directory ? join(directory.path, 'proof.key') : '')
    if (settings.proofKeyFile !== '') this.key()
  }

  /**
   * Reads the key file once it exists. A standalone broker creates it, unless that would hide the loss of a key.
   * @throws INVALID_CONFIG
   */
  key(mayReplace = false): SigningKey {
    if (this.loaded !== undefined) return this.loaded
    const { path, context, machine } = this
    const isStandalone = context.cluster === undefined && !context.broker.isReadOnly
    const mayCreate = isStandalone && path !== '' && (mayReplace || !machine.hasSigners)
    if (!mayCreate && !existsSync(path)) {
      const newKeyHint = `${createHint}, and pass --proof-key-file FILE to all brokers`
      throw missingKeyError(path, machine.hasSigners ? wrongKeyHint : newKeyHint)
    }
    this.loaded = readKey(path)
    return this.loaded
  }

  /** Whether {@link key} succeeds. `health` reports why it does not. */
  get hasKey(): boolean {
    try {
      return this.key() !== undefined
    } catch {
      return false
    }
  }

  /** @throws INVALID_CONFIG */
  newSigner(mayReplaceKey = false): Signer {
    const { publicKey } = this.key(mayReplaceKey)
    return { seed: this.context.broker.random.hex(idBytes), publicKey }
  }

  /** Changes all origins if this broker runs on a copied directory or bucket that the log does not know yet. */
  async registerCopy(): Promise<void> {
    for (const copyId of [this.context.directory?.copyId, this.context.storageCopyId])
      if (copyId !== undefined && !this.machine.hasCopy(copyId))
        await this.propose({ type: 'registerCopy', copyId })
  }

  /** The partition's trees. Creates the first one, and assigns origins if this broker has a key. */
  async open(
    source: TopicState,
    partition: number,
    hasKey = this.hasKey,
  ): Promise<readonly Tree[]> {
    const { machine } = this
    await this.registerCopy()
    const trees = machine.treesOf(source, partition)
    if (trees.length > 0 && (!hasKey || trees.every(tree => machine.signerOf(tree)))) return trees
    const signer = hasKey ? this.newSigner() : null
    await this.propose({ type: 'openTree', topicId: source.id, partition, signer })
    return machine.treesOf(source, partition)
  }

  /** @throws INVALID_CONFIG unless this broker has the tree's key */
  checkKey(tree: Tree): void {
    const { publicKey } = this.key()
    if ((this.machine.signerOf(tree)?.publicKey ?? publicKey) === publicKey) return
    const message = `${setting}: ${this.path} is not the key that signs ${tree.source.name}[${tree.partition}]`
    throw invalidConfig(message, setting, wrongKeyHint)
  }

  /** The tree must come from {@link open}. @throws INVALID_CONFIG */
  sign(tree: Tree, frontier: Frontier): { readonly checkpoint: string; readonly key: string } {
    this.checkKey(tree)
    const { privateKey } = this.key()
    const { source, partition, first } = tree
    const { seed } = this.machine.signerOf(tree) as Signer
    const id = hash('sha256', `${seed}/${this.machine.lineage}`).slice(0, 2 * idBytes)
    const origin = formatOrigin({ id, topic: source.name, partition, first })
    const checkpoint = { origin, size: frontier.size, root: rootOf(frontier) }
    return {
      checkpoint: signCheckpoint(checkpoint, privateKey),
      key: formatVerifierKey(origin, privateKey),
    }
  }

  async propose(command: VerifiableCommand): Promise<void> {
    const bytes = heapWeights.topic + treeLevels * heapWeights.partition
    const heapGrowth = { part: 'topics', bytes, isNew: false } as const
    await proposeOrThrow(
      this.context,
      commandOf(verifiableState, command, this.addsTree(command) ? { heapGrowth } : {}),
    )
  }

  private addsTree(command: VerifiableCommand): boolean {
    if (command.type === 'registerCopy') return false
    if (command.type === 'resetOrigin') return command.first !== null && !command.discard
    const source = this.context.broker.topicById(command.topicId)
    return source !== undefined && this.machine.treesOf(source, command.partition).length === 0
  }
}

/** Rejects an unusable key file before a start has promoted or moved a log. @throws INVALID_CONFIG */
export function checkKeyFile({
  proofKeyFile: path,
  node,
  storage,
}: ClusterContext['settings']): void {
  if (existsSync(path)) readKey(path)
  else if (path !== '' && (node || storage) !== '') {
    const hint = `pass the file that the log's other brokers have; for a new key, ${createHint}`
    throw missingKeyError(path, hint)
  }
}

function missingKeyError(path: string, hint: string): Error {
  const message = `${setting}: verifiable topics need a signing key, but ${path || 'the file'} does not exist`
  return invalidConfig(message, setting, hint)
}

/** Creates the file if it is missing. @throws INVALID_CONFIG */
function readKey(path: string): SigningKey {
  const { text } = secretFile(
    setting,
    path,
    newSigningKey,
    'replace it and run `logloom proof reset`',
  )
  const privateKey = parsePrivateKey(text)
  if (privateKey?.asymmetricKeyType !== 'ed25519')
    throw invalidConfig(
      `${setting}: ${path} is not an Ed25519 private key in PEM format`,
      setting,
      createHint,
    )
  return { privateKey, publicKey: encodePublicKey(privateKey) }
}

/** Undefined if the text is no private key. The cause is dropped, because it could quote the secret. */
function parsePrivateKey(text: string): KeyObject | undefined {
  try {
    return createPrivateKey(text)
  } catch {
    return undefined
  }
}
