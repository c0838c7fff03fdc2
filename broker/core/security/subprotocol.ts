// Lets browsers pass a token as a WebSocket subprotocol:
//
//   Sec-WebSocket-Protocol: logloom, logloom.auth.<token as base64url>
//
// The server selects `logloom`, so the token is not echoed.

export const subprotocol = 'logloom'
const authPrefix = 'logloom.auth.'

/** Extracts the token from the subprotocols that a client offers. */
export function offeredToken(header: string | undefined): string | undefined {
  const offered = protocolsIn(header).find(name => name.startsWith(authPrefix))
  if (offered === undefined) return undefined
  return Buffer.from(offered.slice(authPrefix.length), 'base64url').toString()
}

/** Selects `logloom` if offered, or else the first subprotocol that is not a token. False if there is none. */
export function chosenProtocol(offered: ReadonlySet<string>): string | false {
  if (offered.has(subprotocol)) return subprotocol
  for (const name of offered) if (!name.startsWith(authPrefix)) return name
  return false
}

function protocolsIn(header: string | undefined): readonly string[] {
  return header === undefined ? [] : header.split(',').map(name => name.trim())
}
