/**
 * Whether this page is for users, who get plain words. The console is for administrators: they need the server's own
 * messages, with the names of protocols and settings.
 */
export const isForUsers = document.documentElement.hasAttribute('data-for-users');
