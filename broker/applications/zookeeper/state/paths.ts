// Node paths. Like data, they are strings of one character per byte, so they keep their bytes and sort bytewise.

export const rootPath = '/'

/** The nodes that a new ZooKeeper has, parents first. They cannot be deleted. */
export const systemPaths = [
  rootPath,
  '/zookeeper',
  '/zookeeper/config',
  '/zookeeper/quota',
] as const

const invalidStructure = /^(?!\/)|\/\.{0,2}(?:\/|$)/
const printableAscii = /^[ -~]*$/
/** Excludes control characters, surrogates, private use, and U+FFFD, which stands for invalid UTF-8. */
const allowedCharacters = /^[ -~\u00a0-\ud7ff\uf900-\uffef]*$/

/** Follows ZooKeeper's `PathUtils.validatePath`. */
export function isValidPath(path: string): boolean {
  if (path === rootPath) return true
  if (invalidStructure.test(path)) return false
  return printableAscii.test(path) || allowedCharacters.test(Buffer.from(path, 'latin1').toString())
}

/** `path` must contain a slash. */
export function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || rootPath
}
