// Checks URLs that nodes or clients can connect to.

/** `ws://…` or `wss://…`. */
export function isSocketUrl(url: string): boolean {
  return /^wss?:\/\//.test(url) && URL.canParse(url)
}

/** `host` is a name or an address, without brackets. */
export function socketUrlOf(host: string, port: number, isSecure: boolean): string {
  return `${isSecure ? 'wss' : 'ws'}://${host.includes(':') ? `[${host}]` : host}:${port}`
}
