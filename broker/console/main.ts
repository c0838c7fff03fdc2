// The console: a single-page app that connects through the SDK to the broker that serves it. The URL fragment after
// `#/` selects the view.

import type { Client } from '../../client/index.ts'
import { escapeControls, fill, h, refill } from './dom.ts'
import { jobsView } from './jobs/page.ts'
import { currentPath, href } from './route.ts'
import { isSignedIn, signIn, signOut, signOutIfRejected } from './sign-in.ts'
import { sqlView } from './sql/page.ts'
import { Stats } from './stats.ts'
import { ignoreDoubleClicks } from './submission.ts'
import { type Session, showError, type View } from './view.ts'
import { brokersView } from './views/brokers.ts'
import { connectionsView } from './views/connections.ts'
import { groupsView } from './views/groups.ts'
import { historyView } from './views/history.ts'
import { logView } from './views/log.ts'
import { overviewView } from './views/overview.ts'
import { schemasView } from './views/schemas.ts'
import { securityView } from './views/security.ts'
import { streamsView } from './views/streams.ts'
import { tablesView } from './views/tables.ts'
import { topicsView } from './views/topics.ts'

const views: Readonly<Record<string, { readonly title: string; readonly show: View }>> = {
  overview: { title: 'Overview', show: overviewView },
  topics: { title: 'Topics', show: topicsView },
  tables: { title: 'Tables', show: tablesView },
  streams: { title: 'Streams', show: streamsView },
  schemas: { title: 'Schemas', show: schemasView },
  jobs: { title: 'Jobs', show: jobsView },
  sql: { title: 'SQL', show: sqlView },
  groups: { title: 'Groups', show: groupsView },
  brokers: { title: 'Brokers', show: brokersView },
  log: { title: 'Log', show: logView },
  history: { title: 'History', show: historyView },
  connections: { title: 'Connections', show: connectionsView },
  security: { title: 'Security', show: securityView },
}

const main = element('main')
const nav = element('nav')
const status = element('status')
const account = element('account')
let currentView = new AbortController()

function element(id: string): HTMLElement {
  const found = document.getElementById(id)
  if (found === null) throw new Error(`the page has no ${id}`)
  return found
}

function show(session: Session, stats: Stats): void {
  const [name = '', ...path] = currentPath()
  const key = Object.hasOwn(views, name) ? name : 'overview'
  const view = views[key]
  if (view === undefined) return
  currentView.abort()
  currentView = new AbortController()
  fill(main)
  fill(element('toast'))
  fill(
    nav,
    ...Object.entries(views).map(([id, { title }]) =>
      h('a', { href: href(id), ...(id === key ? { 'aria-current': 'page' } : {}) }, title),
    ),
  )
  document.title = escapeControls([...path.toReversed(), view.title, 'Logloom'].join(' – '))
  view.show({ ...session, stats, main, signal: currentView.signal }, path)
}

/** Keeps the header's status up to date: the state of the connection. */
async function watchStatus(client: Client, stats: Stats): Promise<void> {
  let state = 'open'
  const render = (): void => {
    status.classList.toggle('bad', state !== 'open')
    refill(status, state === 'open' ? 'connected' : state)
    element('read-only').hidden = stats.health?.readOnly !== true
  }
  stats.watch(render)
  for await (const event of client.status()) {
    // These two are notifications: the connection stays open.
    if (event.type === 'throttled' || event.type === 'waiting') continue
    state = event.type
    status.title = event.type === 'recovering' ? `${event.error.code}: ${event.error.message}` : ''
    render()
    if (state !== 'open') stats.onDisconnected()
    if (event.type === 'closed') signOutIfRejected(event.error)
  }
}

/** The broker's WebSocket URL: the parent of this page's path, so that a proxy prefix is preserved. */
function brokerUrl(): string {
  const url = new URL('..', location.href)
  url.protocol = location.protocol === 'https:' ? 'wss:' : 'ws:'
  return url.href
}

async function start(): Promise<void> {
  ignoreDoubleClicks()
  const session = await signIn(brokerUrl(), main, state => fill(status, state))
  const { client } = session
  const stats = new Stats(client.admin())
  void watchStatus(client, stats)
  await stats.ready
  addEventListener('hashchange', () => {
    show(session, stats)
    // Start a new view at its top.
    scrollTo(0, 0)
    main.focus({ preventScroll: true })
  })
  // Views are built for the user's permissions, so they are rebuilt when those change.
  let shownFor: string | undefined
  stats.watch(() => {
    const { authentication, caller, readOnly } = stats.health ?? {}
    const access = JSON.stringify([authentication, caller, readOnly])
    if (access === shownFor) return
    shownFor = access
    const button = h('button', { type: 'button', onclick: signOut }, 'Sign out')
    if (isSignedIn()) fill(account, caller?.principal, button)
    show(session, stats)
  })
}

// Following this link would replace the fragment, which selects the view.
element('skip').addEventListener('click', event => {
  event.preventDefault()
  main.focus()
})

start().catch((error: unknown) => {
  status.classList.add('bad')
  fill(status, 'not connected')
  showError(main, error)
})
