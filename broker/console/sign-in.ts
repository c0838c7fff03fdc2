// Signs the user in if the broker requires authentication. The token is entered once per tab.
//
// Guarantees: the token is kept only in the tab's session storage. It is never displayed or put in a URL.

import { Client } from '../../client/client.ts'
import { deliveryTimeoutOption, openConnection } from '../../client/connection/open-connection.ts'
import { field, fill, form, h } from './dom.ts'
import { type Session, showError } from './view.ts'

const tokenKey = 'logloom.token'
const endedKey = 'logloom.ended'
const authErrorCodes: ReadonlySet<unknown> = new Set([
  'AUTHENTICATION_REQUIRED',
  'AUTHENTICATION_FAILED',
])

/** Connects, prompting for a token in `main` until one is accepted. `onState` receives status updates. */
export async function signIn(
  url: string,
  main: HTMLElement,
  onState: (state: string) => void,
): Promise<Session> {
  let token = load(tokenKey)
  let error: unknown = load(endedKey) === undefined ? undefined : sessionExpired
  discard(endedKey)
  for (;;) {
    try {
      const options = { clientId: 'console', ...(token === undefined ? {} : { token }) }
      const connection = await openConnection(url, { ...options, lazy: true })
      const client = new Client(connection, deliveryTimeoutOption(options))
      await untilConnected(client, main, onState)
      if (token !== undefined) save(tokenKey, token)
      return { client, connection }
    } catch (cause) {
      const { code } = cause as { code?: unknown }
      if (!authErrorCodes.has(code)) throw cause
      // The first prompt is not an error.
      if (token !== undefined) error = cause
      discard(tokenKey)
    }
    onState('not signed in')
    token = await promptForToken(main, error)
    onState('connecting')
  }
}

/**
 * Resolves once the client is connected, showing the connection error in the meantime.
 * @throws if the client closes for good
 */
async function untilConnected(
  client: Client,
  main: HTMLElement,
  onState: (state: string) => void,
): Promise<void> {
  for await (const event of client.status()) {
    if (event.type === 'open') return
    if (event.type === 'closed') throw event.error ?? new Error('the connection was closed')
    if (event.type !== 'recovering') continue
    onState('not connected')
    const isProxied = event.error.code === 'CONNECTION_CLOSED' && (await respondsOverHttp())
    const details = h('div')
    showError(details, isProxied ? noUpgrade(event.url) : event.error)
    fill(
      main,
      h('h1', {}, 'Not connected'),
      h('section', { class: 'card' }, details, h('p', { class: 'dim' }, 'Retrying…')),
    )
  }
}

/** True if the broker responds over HTTP, which means that only WebSockets are blocked. */
async function respondsOverHttp(): Promise<boolean> {
  try {
    return (await fetch('../health', { cache: 'no-store' })).ok
  } catch {
    return false
  }
}

const noUpgrade = (url: string): object => ({
  code: 'CONNECTION_CLOSED',
  message: `the broker responds over HTTP, but WebSocket connections cannot reach ${url}`,
  hint: 'A proxy in front of the broker must forward WebSockets: HTTP/1.1 with Upgrade and Connection headers.',
})

/** True if this tab has a token. */
export function isSignedIn(): boolean {
  return load(tokenKey) !== undefined
}

/** Discards the token and reloads the page. */
export function signOut(): void {
  discard(tokenKey)
  location.reload()
}

/** Called when the client closes. If the token was rejected, prompts for a new one. */
export function signOutIfRejected(error: unknown): void {
  if (!isSignedIn() || !authErrorCodes.has((error as { code?: unknown } | undefined)?.code)) return
  save(endedKey, 'yes')
  signOut()
}

const sessionExpired = { message: 'Your token has expired or was revoked.' }

function promptForToken(main: HTMLElement, error: unknown): Promise<string> {
  return new Promise(resolve => {
    const input = h('input', {
      type: 'password',
      autocomplete: 'off',
      spellcheck: 'false',
      required: true,
      'aria-describedby': 'token-help',
    })
    const errors = h('div')
    const submit = async (): Promise<void> => {
      const token = input.value.trim()
      if (token === '') return
      fill(main, h('p', { class: 'dim', role: 'status' }, 'Signing in…'))
      resolve(token)
    }
    document.title = 'Sign in – Logloom'
    fill(
      main,
      h('h1', {}, 'Sign in'),
      h(
        'section',
        { class: 'card narrow' },
        form(
          submit,
          field('Token', input, true),
          h('button', { type: 'submit', class: 'main' }, 'Sign in'),
        ),
        errors,
        h(
          'p',
          { class: 'dim', id: 'token-help' },
          'Enter an API key, a JWT, or the contents of admin.token in the data directory. ' +
            'The token is kept until you close this tab.',
        ),
      ),
    )
    if (error !== undefined) showError(errors, error)
    input.focus()
  })
}

/** Fallback for browsers that block session storage. */
const memory = new Map<string, string>()

function save(key: string, value: string): void {
  memory.set(key, value)
  try {
    sessionStorage.setItem(key, value)
  } catch {
    // The in-memory copy is enough.
  }
}

function load(key: string): string | undefined {
  try {
    return sessionStorage.getItem(key) ?? memory.get(key)
  } catch {
    return memory.get(key)
  }
}

function discard(key: string): void {
  memory.delete(key)
  try {
    sessionStorage.removeItem(key)
  } catch {
    // Storage is blocked, so it holds nothing.
  }
}
