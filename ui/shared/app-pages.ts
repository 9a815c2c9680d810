/** The paths that belong to the app, and not to the console. The crate `pages` has the same list. */
export const APP_PAGES = /^\/(mail|calendar|tasks|contacts|files|settings|rules|devices)(?=[/?]|$)/;
