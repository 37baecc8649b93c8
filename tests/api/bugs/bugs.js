const fs = require("node:fs");

const n = Number(process.argv[3]);
const user = ["alice", "bob", "carol", "dmitri"][n];

class PaymentError extends Error {}

function ship(order) {
  return order.address.zip + order.customer.name;
}

function pay(reason) {
  throw new PaymentError(`payment ${(48271 ** (n + 1) % 2147483647).toString(16)}0a failed: ${reason}`);
}

async function render() {
  try {
    fs.readFileSync(`/srv/templates/${user}.html`);
  } catch (cause) {
    throw new Error("cannot render the invoice", { cause });
  }
}

function greet() {
  throw new RangeError(`no mailbox is configured for ${user} yet`);
}

({
  no_address: () => ship({ customer: {} }),
  no_customer: () => ship({ address: {} }),
  declined: () => pay("card declined"),
  gateway: () => pay("gateway timeout"),
  template: render,
  mailbox: greet,
  url: () => new URL(`${user}/orders`),
  length: () => Buffer.alloc(-1 - n * 100),
})[process.argv[2]]();
