// Shortens the names of errors for display. src/cli/titles.c does the same for terminals.

/** Go gives all plain errors the same few types. */
const ANONYMOUS_TYPE = /^\*(errors\.(errorString|joinError|fundamental|with\w*)|fmt\.wrapErrors?)(: |$)/;
const PACKAGE = /^(?:[a-z][a-z\d_]*\.)+(?=[A-Z])/;

/** Removes the package from the class or method with which the text begins. */
export const withoutPackage = (text: string) => text.replace(ANONYMOUS_TYPE, '').replace(PACKAGE, '');

/** A title keeps its package if nothing else tells it from one of the others. */
export function shortTitle(title: string, others: { title: string }[] = []) {
  const short = withoutPackage(title);
  return others.some((other) => other.title !== title && withoutPackage(other.title) === short) ? title : short;
}
