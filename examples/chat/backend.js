// The chat's backend: accounts, membership, tokens, replies and bans. Its state is in Logloom tables. Messages and
// presence do not pass through it.

import { createHash, randomBytes, randomUUID, scrypt, timingSafeEqual } from 'node:crypto'
import { promisify } from 'node:util'
import { LogloomError } from 'logloom/client'
import { assistantKey, membersTable, presenceTable, roomTopic, userPattern } from './names.js'

/** @import { Client, ScopeGrant, Stream, Table } from 'logloom/client' */

const sessionTtlMs = 24 * 3_600_000
const tokenTtlMs = 5 * 60_000
const replyTtlMs = 10 * 60_000

/** An error whose message the user may see. */
export class HttpError extends Error {
  constructor(status, message) {
    super(message)
    this.status = status
  }
}

/** @returns {ScopeGrant[]} the grants for one room. A token has at most 32, so each room has its own token. */
function roomGrants(user, room) {
  const [literal, prefixed] = /** @type {const} */ (['literal', 'prefixed'])
  const [messages, online, replies] = [roomTopic(room), `${presenceTable}/${room}`, `/chat/${room}`]
  return [
    {
      resource: 'topic',
      pattern: literal,
      name: messages,
      operations: ['read', 'write'],
      key: user,
    },
    { resource: 'row', pattern: prefixed, name: `${online}/`, operations: ['read'] },
    { resource: 'row', pattern: literal, name: `${online}/${user}`, operations: ['write'] },
    { resource: 'topic', pattern: prefixed, name: `${replies}/`, operations: ['read'] },
    { resource: 'topic', pattern: prefixed, name: `${replies}/${user}/`, operations: ['alter'] },
  ]
}

/**
 * @param {Client} client
 * @param {typeof import('./model.js').generateReply} generateReply
 */
export async function openBackend(client, generateReply) {
  const admin = client.admin()
  const producer = client.producer()
  /** @type {Table<{ salt: string, hash: string, isModerator: boolean, isBanned: boolean }>} */
  const users = client.table('chat.users', { as: 'json' })
  const sessions = client.table('chat.sessions')
  const members = client.table(membersTable)
  for (const name of [users.name, sessions.name, membersTable, presenceTable]) {
    await admin.createTable(name, { ifNotExists: true })
  }
  const closing = new AbortController()
  /** @type {Map<string, Promise<unknown>>} the replies in progress, by user */
  const replies = new Map()

  /** Creates the account if the name is new. @returns the session's secret */
  async function signIn({ name, password }) {
    check(name, new RegExp(`^${userPattern}$`), 'A name has up to 20 lowercase letters and digits.')
    check(password, /^.{8,200}$/, 'A password has 8 to 200 characters.')
    const salt = (await users.get(name))?.value.salt ?? randomBytes(16).toString('hex')
    const hash = /** @type {Buffer} */ (await promisify(scrypt)(password, salt, 32))
    await client.transaction(async tx => {
      if ((await tx.get(users, name)) !== undefined) return
      let isModerator = true
      for await (const _ of tx.list(users, { limit: 1 })) isModerator = false
      tx.put(users, name, { salt, hash: hash.toString('hex'), isModerator, isBanned: false })
    })
    const account = await findAccount(name)
    if (!timingSafeEqual(hash, Buffer.from(account.hash, 'hex'))) {
      throw new HttpError(401, 'The password is wrong.')
    }
    if (account.isBanned) throw new HttpError(403, 'You are banned.')
    const session = randomBytes(32).toString('hex')
    await sessions.put(sha256(session), name, { ttlMs: sessionTtlMs })
    return session
  }

  async function authenticate(session) {
    const user = (await sessions.get(sha256(session)))?.value
    if (user === undefined) throw new HttpError(401, 'Please sign in.')
    const { isBanned, isModerator } = await findAccount(user)
    if (isBanned) throw new HttpError(403, 'You are banned.')
    return { user, isModerator, session }
  }

  async function findAccount(name) {
    const row = await users.get(check(name, /^.{1,20}$/, 'There is no such user.'))
    if (row === undefined) throw new HttpError(404, 'There is no such user.')
    return row.value
  }

  /** @returns the room's title */
  async function checkMember(user, room) {
    const row = await members.get(`${user}/${check(room, /^[\da-f-]{36}$/, 'Invalid room.')}`)
    if (row === undefined) throw new HttpError(403, 'You are not a member of this room.')
    return row.value
  }

  /** Creates the reply's stream, and sends its name to the room. */
  async function startReply(user, room) {
    const stream = client.stream(`chat/${room}/${user}/${randomUUID()}`)
    await stream.create({ ttlMs: replyTtlMs })
    await sendReply(room, { stream: stream.name, user })
    return stream
  }

  /** Streams the reply, then stores its text in the room, because the stream will expire. @param {Stream} stream */
  async function writeReply(stream, room, prompt) {
    let outcome = 'complete'
    try {
      await stream.pipeFrom(signal => generateReply(prompt, signal), { signal: closing.signal })
    } catch (error) {
      outcome = hasCode(error, 'STREAM_CLOSED') ? 'stopped' : 'failed'
      if (outcome === 'failed' && !closing.signal.aborted) console.error(error)
    }
    // After a stop, the model may have produced more than the stream has.
    let text = ''
    try {
      for await (const { value } of stream.read({ until: 'end' })) text += value
    } catch (error) {
      if (!hasCode(error, 'STREAM_FAILED')) throw error
    }
    await sendReply(room, { stream: stream.name, text, outcome })
  }

  const sendReply = (room, value) => producer.send(roomTopic(room), { key: assistantKey, value })

  /** What a signed-in user can do. Each action takes the result of `authenticate` and the request's body. */
  const actions = {
    async token({ user, session }, { room }) {
      if (room !== undefined) await checkMember(user, room)
      const name = `${membersTable}/${user}/`
      /** @type {ScopeGrant} */
      const roomList = { resource: 'row', pattern: 'prefixed', name, operations: ['read'] }
      const grants = room === undefined ? [roomList] : roomGrants(user, room)
      const { token } = await admin.mintToken({ subject: user, grants, ttlMs: tokenTtlMs })
      // A ban since the first check would not have revoked this token.
      await authenticate(session)
      return { token }
    },

    async createRoom({ user }, { title }) {
      check(title, /^\S.{0,39}$/, 'A title has 1 to 40 characters.')
      const room = randomUUID()
      await admin.createTopic(roomTopic(room), { partitions: 1, config: { 'retention.ms': '-1' } })
      await members.put(`${user}/${room}`, title)
      return { room }
    },

    async invite({ user }, { room, name }) {
      const title = await checkMember(user, room)
      await findAccount(name)
      await members.put(`${name}/${room}`, title)
    },

    async reply({ user }, { room, prompt }) {
      check(prompt, /^.{1,2000}$/, 'A question has 1 to 2,000 characters.')
      await checkMember(user, room)
      if (replies.has(user)) throw new HttpError(429, 'Your last reply is still in progress.')
      const started = startReply(user, room)
      const written = started.then(stream => writeReply(stream, room, prompt)).catch(console.error)
      const finished = written.finally(() => replies.delete(user))
      replies.set(user, finished)
      await started
    },

    async ban({ isModerator }, { name }) {
      if (!isModerator) throw new HttpError(403, 'Only the moderator can ban users.')
      const account = await findAccount(name)
      if (account.isModerator) throw new HttpError(400, 'The moderator cannot be banned.')
      // In this order, or the user's page would get a new token at once.
      await users.put(name, { ...account, isBanned: true })
      await admin.revokeSubject(name)
    },

    async signOut({ session }) {
      await sessions.delete(sha256(session))
    },
  }

  async function close() {
    closing.abort()
    await Promise.all(replies.values())
  }

  return { signIn, authenticate, actions, close }
}

function check(value, pattern, message) {
  if (typeof value !== 'string' || !pattern.test(value)) throw new HttpError(400, message)
  return value
}

const hasCode = (error, code) => error instanceof LogloomError && error.code === code
const sha256 = text => createHash('sha256').update(text).digest('hex')
