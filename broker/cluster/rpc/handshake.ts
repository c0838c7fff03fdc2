// Mutual authentication of a peer connection (protocol.md 9.1).
//
//   acceptor ── challenge: nonce ──► dialer ── hello: nonce, proof ──► acceptor ── welcome: proof ──► dialer
//
// Each side proves that it has the cluster secret, which is never sent. The proof is bound to this connection (both
// nonces), this role (labels) and this node (names and incarnations). It does not protect the data that follows; that
// is up to the network or TLS. These are pure functions over frames, without sockets or timers.

import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import {
  contradicts,
  type History,
  type HistoryHead,
  isSkipped,
} from '../../../loglets/metastore/paxos/lineage.ts'
import { type NodeId, nodeIdPattern } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { optStr, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { namePattern } from '../../core/host/cluster-file.ts'
import { previousRelease } from '../../core/host/release-level.ts'
import { isOldRelease } from '../old-nodes.ts'
import { isSocketUrl } from './socket-url.ts'

/** The protocol versions that a node supports, both ends inclusive. */
export interface ProtocolRange {
  readonly min: number
  readonly max: number
}

/** A node's identity, and the secret that authenticates it. */
export interface Identity {
  readonly clusterId: string
  readonly secret: string
  /** Also accepted from dialing nodes during a secret rotation. */
  readonly otherSecret?: string | undefined
  readonly node: NodeId
  /** Unique for each process of the node. */
  readonly incarnation: string
  readonly protocols: ProtocolRange
  /** The release. */
  readonly version: string
  /**
   * The id of this node's metastore; undefined while the node does not know it. Distinguishes clusters with the same
   * name and secret. It is not covered by the proof: it prevents mix-ups, but not attacks by anyone who has the secret.
   */
  readonly birth: () => string | undefined
  /** The decisions of a Paxos metastore that this node knows. Like `birth`, they are not covered by the proof. */
  readonly history?: (() => History | undefined) | undefined
  /** The URL of this node's listener, for a node that has lost its list of peers. */
  readonly url?: string | undefined
}

/** The authenticated identity of the other side. */
export interface Peer {
  readonly node: NodeId
  readonly incarnation: string
  readonly protocol: number
  readonly version: string
  /** The latest metastore instance that a dialer knows. */
  readonly instance?: number
  /** The URL of a dialer's listener. */
  readonly url?: string
}

/** The `reason` of a PEER_CLUSTER error that means that the two nodes have different metastore ids. */
export const otherMetaStoreReason = 'birth'
/** The same for two histories of one metastore. */
export const divergedReason = 'diverged'

export const protocolRange: ProtocolRange = { min: 3, max: 3 }

/** What a connection carries; see control-verbs.ts. */
export type Channel = 'data' | 'control'

const nonceBytes = 32
const hexPattern = /^[0-9a-f]{64}$/

export function newNonce(): string {
  return randomBytes(nonceBytes).toString('hex')
}

/** The first frame, sent by the acceptor. */
export function challengeFrame(acceptorNonce: string): Frame {
  return { op: 'peer-challenge', nonce: acceptorNonce }
}

/** Returns the acceptor's nonce. @throws BAD_FRAME, or the rejection that was received instead */
export function readChallenge(frame: Frame): string {
  expectOp(frame, 'peer-challenge')
  return matching(frame, 'nonce', hexPattern)
}

/** The dialer's response to a challenge; `to` is the node that it wants to reach. */
export function helloFrame(
  me: Identity,
  to: NodeId,
  dialerNonce: string,
  challenge: string,
  channel: Channel = 'data',
): Frame {
  const { clusterId, node, incarnation, version, protocols } = me
  return {
    op: 'peer-hello',
    protocolMin: protocols.min,
    protocolMax: protocols.max,
    clusterId,
    node,
    incarnation,
    version,
    to,
    channel,
    nonce: dialerNonce,
    proof: proveHello(me.secret, me, to, dialerNonce, challenge, channel),
    birth: me.birth() ?? null,
    url: me.url ?? null,
    ...headFields(me),
  }
}

/**
 * Checks a dialer's hello.
 * @returns the peer and the welcome, to be sent once the peer is admitted
 * @throws BAD_FRAME, PEER_PROTOCOL, PEER_CLUSTER, PEER_SECRET, PEER_MISDIRECTED
 */
export function checkHello(
  me: Identity,
  frame: Frame,
  challenge: string,
): { readonly peer: Peer; readonly channel: Channel; readonly welcome: Frame } {
  expectOp(frame, 'peer-hello')
  // Check this first, because the other fields may differ in another protocol version.
  const theirs = { min: uint(frame, 'protocolMin'), max: uint(frame, 'protocolMax') }
  const protocol = Math.min(theirs.max, me.protocols.max)
  if (protocol < theirs.min || protocol < me.protocols.min)
    throw new LogloomError(
      'PEER_PROTOCOL',
      `node ${me.node} (logloom ${me.version}) supports peer protocols ${me.protocols.min} to ${me.protocols.max}, ` +
        `the connecting node ${theirs.min} to ${theirs.max}`,
      { supported: [me.protocols.min, me.protocols.max], actual: [theirs.min, theirs.max] },
    )
  const node = matching(frame, 'node', nodeIdPattern)
  const incarnation = matching(frame, 'incarnation', namePattern)
  const version = matching(frame, 'version', namePattern)
  const clusterId = matching(frame, 'clusterId', namePattern)
  const to = matching(frame, 'to', nodeIdPattern)
  const channel = optStr(frame, 'channel') === 'control' ? 'control' : 'data'
  const birth = optStr(frame, 'birth')
  const nonce = matching(frame, 'nonce', hexPattern)
  if (clusterId !== me.clusterId)
    throw new LogloomError(
      'PEER_CLUSTER',
      `node ${node} belongs to cluster ${clusterId}, node ${me.node} to ${me.clusterId}`,
      { expected: me.clusterId, actual: clusterId },
    )
  const proof = matching(frame, 'proof', hexPattern)
  const dialer = { clusterId, node, incarnation, version, protocols: theirs }
  const secrets = me.otherSecret === undefined ? [me.secret] : [me.secret, me.otherSecret]
  const secret = secrets.find(each =>
    isEqualProof(proveHello(each, dialer, to, nonce, challenge, channel), proof),
  )
  if (secret === undefined)
    throw new LogloomError(
      'PEER_SECRET',
      `node ${node} does not have the secret of node ${me.node}`,
    )
  if (to !== me.node)
    throw new LogloomError(
      'PEER_MISDIRECTED',
      `node ${node} is trying to reach node ${to}, but this is node ${me.node}`,
      { expected: to, actual: me.node },
    )
  rejectOldRelease(me, dialer)
  const ownBirth = me.birth()
  if (birth !== undefined && ownBirth !== undefined && birth !== ownBirth)
    throw new LogloomError(
      'PEER_CLUSTER',
      `the data directories of node ${node} (metastore id ${birth}) and node ${me.node} (metastore id ${ownBirth}) ` +
        `belong to different clusters named ${clusterId}`,
      { expected: ownBirth, actual: birth, reason: otherMetaStoreReason, node },
      {
        hint: 'start the node with the directory that it had in this cluster, or with an empty one',
      },
    )
  const head = checkHead(me, node, frame)
  const url = optStr(frame, 'url')
  const welcome = {
    op: 'peer-welcome',
    protocol,
    node: me.node,
    incarnation: me.incarnation,
    version: me.version,
    // Use the secret that the dialer used.
    proof: proveWelcome(secret, me, protocol, node, nonce, challenge),
    ...headFields(me),
  }
  const peer = {
    node,
    incarnation,
    protocol,
    version,
    ...(birth !== undefined && { instance: head?.instance ?? 1 }),
    ...(url !== undefined && isSocketUrl(url) && { url }),
  }
  return { peer, channel, welcome }
}

/**
 * Checks the acceptor's response to our hello.
 * @throws BAD_FRAME, PEER_SECRET, PEER_MISDIRECTED, PEER_PROTOCOL, PEER_CLUSTER, or the rejection that was received
 */
export function checkWelcome(
  me: Identity,
  frame: Frame,
  to: NodeId,
  dialerNonce: string,
  challenge: string,
): Peer {
  expectOp(frame, 'peer-welcome')
  const peer = {
    node: matching(frame, 'node', nodeIdPattern),
    incarnation: matching(frame, 'incarnation', namePattern),
    version: matching(frame, 'version', namePattern),
    protocol: uint(frame, 'protocol'),
  }
  const proof = proveWelcome(me.secret, peer, peer.protocol, me.node, dialerNonce, challenge)
  if (!isEqualProof(proof, matching(frame, 'proof', hexPattern)))
    throw new LogloomError('PEER_SECRET', `node ${to} does not have the secret of node ${me.node}`)
  if (peer.node !== to)
    throw new LogloomError('PEER_MISDIRECTED', `expected node ${to}, but reached ${peer.node}`, {
      expected: to,
      actual: peer.node,
    })
  if (peer.protocol < me.protocols.min || peer.protocol > me.protocols.max)
    throw new LogloomError('PEER_PROTOCOL', `node ${to} chose protocol ${peer.protocol}`, {
      supported: [me.protocols.min, me.protocols.max],
      actual: peer.protocol,
    })
  rejectOldRelease(me, peer)
  checkHead(me, to, frame)
  return peer
}

/** Several such releases have the current protocol, but not its messages. @throws PEER_PROTOCOL */
function rejectOldRelease(me: Identity, { node, version }: Pick<Peer, 'node' | 'version'>): void {
  if (!isOldRelease(version)) return
  throw new LogloomError(
    'PEER_PROTOCOL',
    `node ${node} runs logloom ${version}, but node ${me.node} needs ${previousRelease} or later`,
    { node, limit: previousRelease, actual: version },
    { hint: `upgrade node ${node}` },
  )
}

function headFields(me: Identity): { instance?: number; record?: string } {
  const history = me.history?.()
  return history === undefined ? {} : { instance: history.instance, record: history.id }
}

/** Only the node with the longer history can tell, so both sides check. @throws PEER_CLUSTER */
function checkHead(me: Identity, node: NodeId, frame: Frame): HistoryHead | undefined {
  const [id, history] = [optStr(frame, 'record'), me.history?.()]
  if (id === undefined) return undefined
  const head = { instance: uint(frame, 'instance'), id }
  if (history === undefined || !contradicts(history, head)) return head
  const isFenced = isSkipped(history, head)
  throw new LogloomError(
    'PEER_CLUSTER',
    `the histories of node ${node} and node ${me.node} have diverged: ` +
      (isFenced
        ? `the cluster of ${me.node} has accepted a loss while ${node} was absent`
        : 'one of them has continued from a disk that was rolled back'),
    { reason: divergedReason, node, ...(isFenced && { isFenced }) },
    {
      hint:
        `stop ${isFenced ? `node ${node}` : 'the node that differs from the majority'}, ` +
        'move its directories aside, and start it with empty ones and --join',
    },
  )
}

/** Sent instead of the next handshake frame; the connection is then closed. */
export function rejectionFrame(error: LogloomError): Frame {
  return { op: 'peer-refused', error: error.toWire() }
}

function proveHello(
  secret: string,
  dialer: Pick<Identity, 'clusterId' | 'node' | 'incarnation' | 'version' | 'protocols'>,
  to: NodeId,
  dialerNonce: string,
  challenge: string,
  channel: Channel,
): string {
  const { clusterId, node, incarnation, version, protocols } = dialer
  const claims = [clusterId, node, incarnation, to, version, `${protocols.min}`, `${protocols.max}`]
  if (channel === 'control') claims.push(channel)
  return prove(secret, ['logloom peer dialer', ...claims, dialerNonce, challenge])
}

function proveWelcome(
  secret: string,
  acceptor: { readonly node: string; readonly incarnation: string; readonly version: string },
  protocol: number,
  dialer: NodeId,
  dialerNonce: string,
  challenge: string,
): string {
  const { node, incarnation, version } = acceptor
  const claims = [node, incarnation, version, `${protocol}`, dialer]
  return prove(secret, ['logloom peer acceptor', ...claims, dialerNonce, challenge])
}

/** HMAC-SHA256 over the length-prefixed fields, so that different lists never encode to the same bytes. */
function prove(secret: string, fields: readonly string[]): string {
  const mac = createHmac('sha256', secret)
  for (const field of fields) mac.update(`${Buffer.byteLength(field)}:${field},`)
  return mac.digest('hex')
}

function isEqualProof(expected: string, actual: string): boolean {
  return timingSafeEqual(Buffer.from(expected, 'hex'), Buffer.from(actual, 'hex'))
}

function expectOp(frame: Frame, op: string): void {
  if (frame.op === op) return
  if (frame.op === 'peer-refused' && isWireError(frame.error))
    throw LogloomError.fromWire({ ...frame.error, message: frame.error.message.slice(0, 1000) })
  throw new LogloomError('BAD_FRAME', `expected ${op}`, { rule: 'handshake' })
}

function isWireError(
  value: unknown,
): value is { code: string; message: string; retriable: boolean; hint: string } {
  if (typeof value !== 'object' || value === null) return false
  const { code, message, retriable, hint } = value as Record<string, unknown>
  return (
    typeof code === 'string' &&
    typeof message === 'string' &&
    typeof retriable === 'boolean' &&
    typeof hint === 'string'
  )
}

function matching(frame: Frame, key: string, pattern: RegExp): string {
  const text = str(frame, key)
  if (!pattern.test(text))
    throw new LogloomError('BAD_FRAME', `${key} does not match ${pattern.source}`, {
      rule: 'handshake',
      field: key,
    })
  return text
}
