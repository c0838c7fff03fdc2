// The chat's page. It reads and writes rooms directly on the broker, with tokens from the backend.

import { LogloomError } from 'logloom/client'
import {
  LogloomProvider,
  useClient,
  useRecords,
  useRows,
  useStatus,
  useStream,
} from 'logloom/react'
import { useEffect, useState, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { assistantKey, membersTable, presenceTable, roomTopic, userPattern } from './names.js'

// @ts-expect-error start.js defines it.
const brokers = BROKERS
const messageLengthMax = 2000

async function api(action, body = {}) {
  const response = await fetch(`/api/${action}`, { method: 'POST', body: JSON.stringify(body) })
  if (response.ok) return response.json()
  throw Object.assign(new Error(await response.text()), { status: response.status })
}

/** A connection with a token for one room, or without `room` for the user's list of rooms. */
function Connection({ room, children }) {
  const token = async () => {
    try {
      return (await api('token', { room })).token
    } catch (error) {
      if (error.status === 401 || error.status === 403) return null // closes the client
      throw error // is retried
    }
  }
  const options = { token, clientId: room ? 'chat-room' : 'chat-list' }
  return (
    <LogloomProvider url={brokers} options={options}>
      {children}
    </LogloomProvider>
  )
}

function App() {
  const [me, setMe] = useState(/** @type {any} */ (undefined))
  const load = () => void api('me').then(setMe, error => setMe({ error }))
  useEffect(load, [])
  if (me === undefined) return null
  if (me.error === undefined)
    return (
      <Connection key={me.user} room={undefined}>
        <Chat {...me} onClosed={load} />
      </Connection>
    )
  return (
    <main className="sign-in">
      <h1>Logloom chat</h1>
      <p role="status">{me.error.message}</p>
      <Form onSubmit={fields => api('signIn', fields).then(load)}>
        <Field
          label="Name"
          name="name"
          pattern={userPattern}
          title="Lowercase letters and digits"
          autoComplete="username"
        />
        <Field
          label="Password"
          name="password"
          type="password"
          minLength={8}
          autoComplete="current-password"
        />
        <button>Sign in</button>
      </Form>
      <small>A new name creates an account. The first account is the moderator.</small>
    </main>
  )
}

function onHashChange(listener) {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}

function Chat({ user, isModerator, onClosed }) {
  const { rows, error } = useRows(membersTable, { prefix: `${user}/` })
  const rooms = rows.map(({ key, value }) => ({ room: key.split('/')[1], title: value }))
  rooms.sort((a, b) => a.title.localeCompare(b.title))
  const hash = useSyncExternalStore(onHashChange, () => location.hash)
  const open = rooms.find(({ room }) => hash === `#${room}`)
  // The client closes when the backend refuses a token, as it does after a ban.
  const isClosed = useStatus().type === 'closed'
  useEffect(() => void (isClosed && onClosed()), [isClosed])
  const createRoom = fields =>
    api('createRoom', fields).then(({ room }) => location.assign(`#${room}`))
  return (
    <div className={open ? 'chat in-room' : 'chat'}>
      <nav>
        <h1>Logloom chat</h1>
        <ul aria-label="Rooms">
          {rooms.map(({ room, title }) => (
            <li key={room}>
              <a href={`#${room}`} aria-current={room === open?.room}>
                {title}
              </a>
            </li>
          ))}
        </ul>
        <Alert error={error} />
        <Form onSubmit={createRoom}>
          <Field label="New room" name="title" maxLength={40} />
          <button>Create</button>
        </Form>
        {isModerator && (
          <Form onSubmit={fields => api('ban', fields).then(() => `Banned ${fields.name}.`)}>
            <Field label="Ban a user" name="name" />
            <button>Ban</button>
          </Form>
        )}
        <Form onSubmit={() => api('signOut').then(onClosed)}>
          <p>
            Signed in as <b>{user}</b>
          </p>
          <button>Sign out</button>
        </Form>
      </nav>
      <main>
        {open ? (
          <Connection key={open.room} room={open.room}>
            <Room user={user} {...open} />
          </Connection>
        ) : (
          <p className="empty">Open or create a room, or ask a member for an invitation.</p>
        )}
      </main>
    </div>
  )
}

function Room({ user, room, title }) {
  const client = useClient()
  const status = useStatus()
  const { records, error, hasOlder, loadOlder } = useRecords(roomTopic(room), { last: 30 })
  // A reply has two records. The second has the final text, and replaces the first.
  const messages = new Map()
  for (const { offset, timestamp, key, value } of records) {
    if (typeof value !== 'string') continue // A member can also write bytes or a tombstone.
    // Only the backend can write with this key. The values of users are never parsed.
    const reply = key === assistantKey ? JSON.parse(value) : undefined
    messages.set(reply?.stream ?? offset, {
      sender: key,
      timestamp,
      value: value.slice(0, messageLengthMax),
      reply,
    })
  }
  async function send({ text, ask }) {
    await client?.transaction(tx => tx.send(roomTopic(room), { key: user, value: text }))
    if (ask) await api('reply', { room, prompt: text })
  }
  const invite = ({ name }) => api('invite', { room, name }).then(() => `Invited ${name}.`)
  return (
    <>
      <header>
        <div>
          <a href="#">‹ Rooms</a>
          <h2>{title}</h2>
          <Presence user={user} room={room} />
        </div>
        <Form onSubmit={invite}>
          <Field label="Invite a user" name="name" />
          <button>Invite</button>
        </Form>
      </header>
      <section aria-label="History" tabIndex={0}>
        <div role="log">
          {hasOlder && <button onClick={loadOlder}>Older messages</button>}
          {[...messages].map(([id, { sender, timestamp, value, reply }]) => (
            <article key={id} className={reply ? 'reply' : sender === user ? 'own' : undefined}>
              <b>{sender}</b>
              <Time timestamp={timestamp} />
              {reply ? <Reply reply={reply} canStop={reply.user === user} /> : <p>{value}</p>}
            </article>
          ))}
        </div>
      </section>
      <Alert error={error} />
      <small role="status">{status.type !== 'open' && `Connection: ${status.type}`}</small>
      <Form onSubmit={send}>
        <Field label="Message" name="text" maxLength={messageLengthMax} />
        <button>Send</button>
        <button name="ask" value="yes">
          Ask the assistant
        </button>
      </Form>
    </>
  )
}

/** The sender chooses the timestamp, so it may be wrong or outside the range of a date. */
function Time({ timestamp }) {
  const date = new Date(timestamp)
  if (Number.isNaN(date.getTime())) return null
  const isToday = date.toDateString() === new Date().toDateString()
  const text = date.toLocaleString([], {
    dateStyle: isToday ? undefined : 'medium',
    timeStyle: 'short',
  })
  return <time dateTime={date.toISOString()}>{text}</time>
}

function Reply({ reply, canStop }) {
  const client = useClient()
  const isStored = reply.outcome !== undefined
  const { text, state, error } = useStream(isStored ? null : reply.stream)
  // The error's message is not shown, because a user who may stop a stream can also fail it with any reason.
  const outcome = error ? 'interrupted' : reply.outcome
  return (
    <>
      <p aria-busy={state === 'open'}>{reply.text ?? text}</p>
      {outcome && outcome !== 'complete' && <small>Reply {outcome}</small>}
      {canStop && state === 'open' && (
        <Form onSubmit={() => client?.stream(reply.stream).close()}>
          <button>Stop</button>
        </Form>
      )}
    </>
  )
}

function Presence({ user, room }) {
  const client = useClient()
  const { rows, error } = useRows(presenceTable, { prefix: `${room}/` })
  const [attempt, setAttempt] = useState(0)
  useEffect(() => {
    // A lock is a leased row. The user's other tabs wait for it, so the user stays online until the last one closes.
    const leaving = new AbortController()
    const hold = lock =>
      new Promise(resolve => {
        AbortSignal.any([leaving.signal, lock.signal]).addEventListener('abort', resolve)
      })
    const options = { ttlMs: 5000, signal: leaving.signal }
    client
      ?.table(presenceTable)
      .lock(`${room}/${user}`, hold, options)
      .catch(error => {
        if (leaving.signal.aborted) return
        // The lease ends while the computer sleeps or is offline.
        const isLost =
          error instanceof LogloomError && ['LEASE_EXPIRED', 'TIMEOUT'].includes(error.code)
        if (isLost) setAttempt(attempt + 1)
        else console.error(error)
      })
    return () => leaving.abort()
  }, [client, user, room, attempt])
  if (error) return <Alert error={error} />
  return (
    <ul aria-label="Online">
      {rows.map(({ key }) => (
        <li key={key}>{key.split('/')[1]}</li>
      ))}
    </ul>
  )
}

/** Passes its fields to `onSubmit`, and shows the text that it returns or the error that it throws. */
function Form({ onSubmit, children }) {
  const [result, setResult] = useState(/** @type {{ note?: string, error?: Error }} */ ({}))
  async function submit(event) {
    event.preventDefault()
    const fields = Object.fromEntries(new FormData(event.target, event.nativeEvent.submitter))
    event.target.reset()
    try {
      setResult({ note: await onSubmit(fields) })
    } catch (error) {
      setResult({ error })
    }
  }
  return (
    <form onSubmit={event => void submit(event)}>
      {children}
      <small role="status">{result.note}</small>
      <Alert error={result.error} />
    </form>
  )
}

function Field({ label, ...input }) {
  return (
    <label>
      {label}
      <input required autoComplete="off" {...input} />
    </label>
  )
}

function Alert({ error }) {
  return error ? <small role="alert">{error.message}</small> : null
}

createRoot(document.body.appendChild(document.createElement('div'))).render(<App />)
