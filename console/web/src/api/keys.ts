/** Keys are the credentials that sign requests. Long-term keys are kept only in the page's memory. */
export type Keys = { accessKeyId: string; secretAccessKey: string; sessionToken?: string; expiration?: Date }
