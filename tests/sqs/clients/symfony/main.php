<?php
require_once 'Symfony/Component/EventDispatcher/autoload.php';
require_once 'Symfony/Component/Messenger/Bridge/AmazonSqs/autoload.php';

use Psr\Container\ContainerInterface;
use Symfony\Component\EventDispatcher\EventDispatcher;
use Symfony\Component\Messenger\Bridge\AmazonSqs\Transport\AmazonSqsTransportFactory;
use Symfony\Component\Messenger\Envelope;
use Symfony\Component\Messenger\EventListener\SendFailedMessageForRetryListener;
use Symfony\Component\Messenger\EventListener\SendFailedMessageToFailureTransportListener;
use Symfony\Component\Messenger\Exception\TransportException;
use Symfony\Component\Messenger\Handler\HandlersLocator;
use Symfony\Component\Messenger\MessageBus;
use Symfony\Component\Messenger\Middleware\HandleMessageMiddleware;
use Symfony\Component\Messenger\Retry\MultiplierRetryStrategy;
use Symfony\Component\Messenger\Transport\Serialization\PhpSerializer;
use Symfony\Component\Messenger\Worker;
use Symfony\Contracts\Service\ServiceLocatorTrait;

class Order
{
    public function __construct(public int $number)
    {
    }
}

class Services implements ContainerInterface
{
    use ServiceLocatorTrait;
}

[, $endpoint, $queue, $shop, $orders] = $argv;

// What messenger.yaml says in an application: a transport, one for what failed, and two retries.
function transport($endpoint, $queue)
{
    $login = getenv('AWS_ACCESS_KEY_ID') . ':' . getenv('AWS_SECRET_ACCESS_KEY');
    $dsn = str_replace('http://', "sqs://$login@", $endpoint) . "/$queue?sslmode=disable&region=" . getenv('AWS_REGION');
    return (new AmazonSqsTransportFactory())->createTransport($dsn, [], new PhpSerializer());
}

$transport = transport($endpoint, $queue);
$failed = transport($endpoint, 'dead');
$events = new EventDispatcher();
$events->addSubscriber(new SendFailedMessageForRetryListener(
    new Services([$queue => fn () => $transport]), new Services([$queue => fn () => new MultiplierRetryStrategy(2, 0)])));
$events->addSubscriber(new SendFailedMessageToFailureTransportListener(new Services([$queue => fn () => $failed])));

$work = function (Order $order) use ($shop) {
    if (@file_get_contents("$shop/$order->number") === false) {
        throw new RuntimeException("order $order->number failed");
    }
};
$worker = new Worker([$queue => $transport], new MessageBus([new HandleMessageMiddleware(new HandlersLocator([Order::class => [$work]]))]),
    $events);

for ($order = 1; $order <= $orders; $order++) {
    $transport->send(new Envelope(new Order($order)));
}
while (true) {
    try {
        $worker->run();
    } catch (TransportException $e) {
        fwrite(STDERR, $e->getMessage() . "\n");
        usleep(100000);
    } catch (Exception $e) {
        // AsyncAws can lose the body of a poll that it has retried. Symfony's worker then exits, and its supervisor starts another.
        if ($e->getMessage() !== 'String could not be parsed as XML') {
            throw $e;
        }
        fwrite(STDERR, "restarting the worker\n");
        pcntl_exec(PHP_BINARY, ['-d', 'include_path=' . get_include_path(), __FILE__, $endpoint, $queue, $shop, '0']);
    }
}
