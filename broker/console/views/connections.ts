// The Connections view: lists and closes the broker's client connections.

import type { ConnectionDescription } from '../../../client/index.ts'
import { actionsColumn, numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { fill, h, heading, note, panel, refill } from '../dom.ts'
import { bytes, count, seconds } from '../format.ts'
import { actionButton, type DialogAction } from '../forms.ts'
import { clusterDenial, polled, type View, type ViewContext } from '../view.ts'

export const connectionsView: View = context => {
  const summary = note()
  const list = pagedTable<ConnectionDescription>(
    'Connections',
    [
      numberColumn('ID', c => c.id, String),
      textColumn('Client', c => c.client),
      textColumn('Principal', c => c.principal),
      textColumn('Subject', c => c.subject ?? ''),
      textColumn('Address', c => c.remoteAddress),
      numberColumn('Age', c => Math.max(0, Date.now() - c.openedAt) / 1000, seconds),
      numberColumn('Requests', c => c.requestsInFlight),
      numberColumn('Subscriptions', c => c.subscriptions),
      numberColumn('Groups', c => c.memberships),
      numberColumn('Send buffer', c => c.bufferedBytes, bytes),
      textColumn('State', c => (c.paused ? 'paused' : 'active')),
      actionsColumn(c =>
        actionButton(context, 'Disconnect', () => disconnect(context, c), {
          subject: String(c.id),
          needs: 'alter',
          isLocal: true,
        }),
      ),
    ],
    '',
  )
  fill(
    context.main,
    heading(['Connections']),
    clusterDenial(context, 'connections') ??
      polled(
        context,
        () => context.client.admin().listConnections(),
        ({ total, connections }) => {
          list.show(connections)
          refill(
            summary,
            `${count(total)} open on this broker, ${count(connections.length)} listed`,
          )
        },
        panel(list.element, summary),
      ),
  )
}

function disconnect(
  { client }: ViewContext,
  { id, client: name, remoteAddress }: ConnectionDescription,
): DialogAction {
  return {
    title: `Disconnect ${name || remoteAddress}?`,
    submit: 'Disconnect',
    body: [
      h('p', {}, `This closes connection ${id} from ${remoteAddress}.`),
      h(
        'p',
        {},
        'SDK clients reconnect immediately without losing data, so this only helps with a stuck connection. ' +
          'To keep the client out, stop its process.',
      ),
    ],
    run: async () =>
      (await client.admin().closeConnection(id))
        ? `Closed connection ${id}.`
        : `Connection ${id} was already closed.`,
  }
}
