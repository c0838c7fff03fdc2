// The classes of operations, by which requests are counted and their memory is limited.

export const apis = ['produce', 'fetch', 'group', 'admin'] as const
export type Api = (typeof apis)[number]
