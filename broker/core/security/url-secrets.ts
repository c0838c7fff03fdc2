// Detects tokens in URLs, which are unsafe because proxies, browsers and shells log URLs. The error sent to the client
// does not echo the URL.

const names =
  /^(auth|authorization|bearer|jwt|pass|passwd|password|secret|token|(access|id|auth|api|refresh)[-_]?(token|key))$/i
const values = /(^|[/=])(ll[akt]_|eyJ[A-Za-z0-9_-]+\.eyJ)/

/** Whether the path and query of a request seem to carry a credential. */
export function hasSecret(url: string): boolean {
  if (!url.includes('?')) return values.test(url)
  const [path = '', ...rest] = url.split('?')
  const query = rest.join('?')
  if (values.test(path) || values.test(query)) return true
  // Parse the query so that percent-encoded characters are recognized too.
  return [...new URLSearchParams(query)].some(
    ([name, value]) => names.test(name) || values.test(value),
  )
}
