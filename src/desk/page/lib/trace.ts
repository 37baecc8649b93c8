// Divides a stack trace into text, application frames and library frames, for display.

export interface TraceBlock {
  kind: 'text' | 'application' | 'library';
  text: string;
  frames: number;
}

/** One frame, with the lines that belong to it. */
const FRAMES = [
  /^[ |]+File ".*", line \d+.*(?:\n[ |]{4}(?![ |]*(?:File "|[\w.]+(?:Error|Exception)\b)).*)*/, // Python
  /^\S.*\n\t\S.*\.(?:go|s):\d+.*/, // Go
  /^ +\d+: .*(?:\n +at .*)?/, // Rust
  /^[ \t]+at .*/, // JVM, Node.js, .NET
  /^[ \t]*(?:from )?(?:\S+|<internal:.*>):\d+:in [`'][^']*'$/, // Ruby
  /^#\d+ .*/, // PHP
  /^[ \t]+(?<omitted>\.\.\. \d+ (?:more|common frames omitted|lines matching).*)/,
];
const FRAME = new RegExp(`(?:${FRAMES.map(({ source }) => source).join('|')})\\n?`, 'gm');

const PACKAGES = [
  'java|javax|jakarta|jdk|sun|com\\.sun|kotlinx?|scala|akka|reactor|feign|okhttp3',
  'org\\.(?:springframework|apache|hibernate|postgresql|eclipse|jboss|aspectj)',
  'com\\.(?:fasterxml|rabbitmq|zaxxer|google|mysql|amazonaws|azure)|software\\.amazon',
  'io\\.(?:netty|micrometer|awspring|grpc|quarkus|smallrye|vertx|opentelemetry)',
  'System|Microsoft|Azure|Amazon|MassTransit|NServiceBus|Newtonsoft|Npgsql|RabbitMQ|Polly',
];
/** These look only at a frame's location, never at its source line. */
const LIBRARIES = [
  /^[ |]+File "[^"]*(?:-packages|[\\/]lib[\\/]python\d|\\Lib\\|<frozen)/,
  /^(?:runtime[./]|panic\()|\n\t.*(?:@v\d|\/vendor\/|\/(?:usr\/local\/go|lib\/go[^/]*|libexec)\/src\/)/,
  /^ +\d+: +<?(?:std::|core::|alloc::|tokio::|_*rust)|\n +at .*(?:\/rustc\/|\.cargo\/)/,
  new RegExp(`^\\s+at (?:[\\w.@]*/+)?(?:${PACKAGES.join('|')})\\.`),
  /^\s+at .*(?:node_modules|[ (]node:|\(<anonymous>\)|<generated>|\$Proxy\d)/,
  /^[^\n]*(?:\/gems\/|\/lib\/ruby\/|<internal:)/,
  /^#\d+ (?:.*\/vendor\/|\{main\}|\[internal)/,
];

/** Consecutive library frames form one block. The texts add up to the trace. */
export function splitTrace(trace: string) {
  const blocks: TraceBlock[] = [];
  function add(kind: TraceBlock['kind'], text: string, frames: number) {
    const last = blocks.at(-1);
    if (last?.kind === kind) Object.assign(last, { text: last.text + text, frames: last.frames + frames });
    else if (text) blocks.push({ kind, text, frames });
  }
  let end = 0;
  for (const { 0: frame, index, groups } of trace.matchAll(FRAME)) {
    add('text', trace.slice(end, index), 0);
    if (groups?.omitted) add(blocks.at(-1)?.kind === 'library' ? 'library' : 'text', frame, 0);
    else add(LIBRARIES.some((pattern) => pattern.test(frame)) ? 'library' : 'application', frame, 1);
    end = index + frame.length;
  }
  add('text', trace.slice(end), 0);
  return blocks;
}

/** The line of the innermost exception, if the trace is a chain of several. */
export function rootCause(trace: string) {
  // Python prints the innermost exception first, and the others print it last.
  if (/^(?:The above exception was the direct cause|During handling of the above exception)/m.test(trace))
    return /^ {2}File ".*\n(?: .*\n)*(\S.*)/m.exec(trace)?.[1];
  return Array.from(trace.matchAll(/^(?:Caused by:| *\[cause\]:| *--->) (.*)/gm)).at(-1)?.[1];
}
