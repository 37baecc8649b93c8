import nixie
from shop import handle

nixie.Worker("orders", lambda message: handle(message.json()), concurrency=8).run()
