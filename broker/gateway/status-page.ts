// The status page at `/`. It has no scripts and no external styles.

import type { BrokerHealth } from '../core/host/health.ts'

export const statusPageHeaders = {
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'referrer-policy': 'no-referrer',
} as const

/** Without `status`, for unauthenticated visitors, the page shows only links. */
export function statusPage(
  status: { readonly version: string; readonly health: BrokerHealth } | undefined,
): string {
  const rows = status === undefined ? [] : rowsOf(status.version, status.health)
  const body = rows
    .map(
      ([name = '', value = '']) =>
        `<tr><th scope="row">${escape(name)}</th><td>${escape(value)}</td></tr>`,
    )
    .join('\n')
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Logloom</title>
<h1>Logloom</h1>
<p>A WebSocket broker listens on this port.
<a href="console/">console</a> · <a href="health">health</a> · <a href="metrics">metrics</a></p>
<table>
${body}
</table>
</html>
`
}

function rowsOf(version: string, health: BrokerHealth): string[][] {
  return [
    ['status', health.status],
    ['version', version],
    ['loglet', health.loglet],
    ['tail', String(health.tail)],
    ['applied', String(health.applied)],
    ...health.problems.map(problem => ['problem', problem]),
  ]
}

function escape(text: string): string {
  return text.replace(/[&<>"']/g, c => `&#${c.charCodeAt(0)};`)
}
