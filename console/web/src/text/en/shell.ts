export default {
  skip: 'Skip to main content',
  menu: 'Menu',
  signOut: 'Sign out',
  dark: 'Switch to dark mode',
  light: 'Switch to light mode',
  notFound: 'Page not found',
  notFoundWhy: 'This page does not exist, or you do not have permission to view it.',
  home: 'Go to home page',
  updated: 'This page failed to load',
  updatedWhy: 'The server may have been upgraded. Reload the page.',
  reload: 'Reload',
  pages: { buckets: 'Buckets', store: 'Cluster', people: 'Users', accounts: 'Accounts', imports: 'Imports', delivery: 'Replication and events', activity: 'Activity', settings: 'Settings' },
}
