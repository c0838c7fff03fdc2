// The format of `kafkaAdvertisedAddress`.

const addressPattern = /^(?:\[([\da-f:.]+)\]|([\w.-]{1,253})):(\d{1,5})$/i
const wildcardPattern = /^(0\.0\.0\.0|[0:]+)$/

/** Parses `HOST:PORT` or `[IPv6]:PORT`. Undefined unless a client could connect to it. */
export function parseKafkaAddress(
  text: string,
): { readonly host: string; readonly port: number } | undefined {
  const [, ipv6, name, digits] = addressPattern.exec(text) ?? []
  const [host, port] = [ipv6 ?? name, Number(digits)]
  if (host === undefined || wildcardPattern.test(host)) return undefined
  return port >= 1 && port <= 65_535 ? { host, port } : undefined
}
