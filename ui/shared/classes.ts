/** The value of the attribute `class`, without the names that do not apply. */
export const classes = (...names: unknown[]): string =>
  names.filter((name) => name && typeof name === 'string').join(' ');
