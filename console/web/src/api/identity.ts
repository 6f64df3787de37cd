/** The kinds of IAM identity, all of which can have policies. */
export type Kind = 'user' | 'group' | 'role'

/** Identifies a user, group or role within its account. */
export type Identity = { kind: Kind; name: string }
