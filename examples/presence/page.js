// Presence: one leased row per visitor, and a watch of the room's rows. README.md explains how to run it.

import { connect } from 'logloom/client'

const query = new URLSearchParams(location.search)
const room = query.get('room') ?? 'lobby'
const prefix = `${encodeURIComponent(room)}/`
// The time makes the order of keys the order of arrival.
const ownKey = `${prefix}${Date.now()}-${crypto.randomUUID()}`
const element = id => document.getElementById(id)

element('room').textContent = room
element('name').value = `Guest ${ownKey.slice(-4)}`
main().catch(showError)

async function main() {
  const client = await connect(query.get('broker') ?? 'ws://127.0.0.1:5640')
  await client.admin().createTable('presence', { ifNotExists: true })
  const table = client.table('presence', { as: 'json' })
  await Promise.all([showConnection(client), showVisitors(table), stayPresent(client, table)])
}

async function showConnection(client) {
  for await (const { type } of client.status()) element('connection').textContent = type
}

async function showVisitors(table) {
  for await (const { rows } of table.watch({ prefix })) {
    element('count').textContent = rows.size
    element('visitors').replaceChildren(...[...rows.values()].map(visitorItem))
  }
}

function visitorItem({ key, value }) {
  const [item, name, status] = ['li', 'b', 'span'].map(tag => document.createElement(tag))
  // Other visitors wrote these, so they must never be parsed as HTML.
  name.textContent = value?.name || 'Anonymous'
  status.textContent = value?.status
  item.classList.toggle('own', key === ownKey)
  item.append(name, status)
  return item
}

/** Takes a new lease whenever the last one has ended, for example after the computer has slept. */
async function stayPresent(client, table) {
  for (;;) {
    const lease = await client.lease({ ttlMs: 10_000 }).catch(ignore('TIMEOUT'))
    if (lease === undefined) continue
    const { signal } = lease
    const announce = () => {
      const visitor = { name: element('name').value, status: element('status').value }
      table.put(ownKey, visitor, { lease }).catch(ignore('LEASE_EXPIRED')).catch(showError)
    }
    element('form').addEventListener('input', announce, { signal })
    addEventListener('pagehide', () => lease.end().catch(showError), { signal })
    announce()
    if (!signal.aborted) await new Promise(resolve => signal.addEventListener('abort', resolve))
  }
}

function ignore(code) {
  return error => {
    if (error.code !== code) throw error
  }
}

function showError(error) {
  element('connection').textContent = `${error.code}: ${error.message}`
}
