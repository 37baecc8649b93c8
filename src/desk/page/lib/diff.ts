// Compares texts line by line.

export interface DiffLine {
  sign: ' ' | '-' | '+';
  text: string;
}

const TABLE_CELLS_MAX = 4e6;
const marked = (sign: DiffLine['sign'], lines: string[]) => lines.map((text) => ({ sign, text }));

/** Aligns the lines by their longest common subsequence. */
function align(a: string[], b: string[]) {
  if (a.length * b.length > TABLE_CELLS_MAX) return [...marked('-', a), ...marked('+', b)];
  const common = Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1));
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--)
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
  }
  const lines: DiffLine[] = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    if (a[i] === b[j]) {
      lines.push({ sign: ' ', text: a[i++] });
      j++;
    } else if (j === b.length || (i < a.length && common[i + 1][j] >= common[i][j + 1])) lines.push({ sign: '-', text: a[i++] });
    else lines.push({ sign: '+', text: b[j++] });
  }
  return lines;
}

export function diffLines(before: string, after: string) {
  const [a, b] = [before.split('\n'), after.split('\n')];
  const shorter = Math.min(a.length, b.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  return [
    ...marked(' ', a.slice(0, head)),
    ...align(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    ...marked(' ', a.slice(a.length - tail)),
  ];
}

/** A text area turns every line ending into LF. This gives the edited text the endings of the original. */
export function restoreLineEndings(original: string, edited: string) {
  if (!original.includes('\r')) return edited;
  const endings = original.match(/\r\n?|\n/g)!;
  const parts: string[] = [];
  let ending = endings[0];
  let index = 0;
  for (const { sign, text } of diffLines(original.replace(/\r\n?/g, '\n'), edited)) {
    if (sign !== '+') ending = endings[index++] ?? ending;
    if (sign !== '-') parts.push(text, ending);
  }
  return parts.slice(0, -1).join('');
}
