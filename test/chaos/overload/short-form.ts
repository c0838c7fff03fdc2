// The cases and operations that each change must pass: those that have found a fault, within about 90 seconds.

const anyOf = (...patterns: readonly string[]): RegExp => new RegExp(`^(${patterns.join('|')})$`)

export const shortForm = {
  cases: anyOf(
    'websocket/never-finished/unauthenticated',
    '(kafka|postgres)/never-finished',
    '(websocket|http|kafka)/(hundreds-at-once|never-read|too-deep|too-costly|repeated-names)',
    'http/slow-link',
    'mix',
  ),
  operations: anyOf(
    'hello|produce|fetch|joinGroup|upgrade',
    '(GET|POST) /topics/\\{topic\\}/records|PUT /(topics|tables)/\\{\\w+\\}',
    '(Fetch|Metadata|DescribeConfigs|ConsumerGroupHeartbeat) v.*',
    'Query|getData|setData',
  ),
}
