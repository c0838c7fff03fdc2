// The owner name of a subject's producers and leases: `Subject:<digest of the subject>:Page:<minter>`. It includes the
// owner name of the minter's other scoped tokens, whose limits they also count toward.

const ownerPrefix = 'Subject:'
const digestLength = 22
/** The characters that {@link subjectOwner} adds. */
export const subjectOwnerOverhead = ownerPrefix.length + digestLength + 1

/** The owner of a subject's producers and leases, given the subject's SHA-256 in base64url. */
export function subjectOwner(minterOwner: string, digest: string): string {
  return `${ownerPrefix}${digest.slice(0, digestLength)}:${minterOwner}`
}

/** The `minterOwner` of a {@link subjectOwner}; undefined for any other owner. */
export function minterOwnerIn(owner: string): string | undefined {
  return owner.startsWith(ownerPrefix) ? owner.slice(subjectOwnerOverhead) : undefined
}
