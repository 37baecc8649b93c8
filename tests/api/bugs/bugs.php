<?php
function share(int $total, int $parts) { return intdiv($total, $parts); }

function import(int $n) {
    try {
        json_decode(str_repeat(" ", $n) . "{", flags: JSON_THROW_ON_ERROR);
    } catch (JsonException $e) {
        throw new RuntimeException("import $n failed", 0, $e);
    }
}

function reserve(int $n) {
    throw new DomainException($n < 0 ? "SKU-1$n is discontinued" : "only $n kg of SKU-7$n are left");
}

$n = (int) $argv[2];
match ($argv[1]) {
    "zero" => share($n, 0),
    "type" => share("x$n", 1),
    "json" => import($n),
    "stock" => reserve($n),
    "discontinued" => reserve(-1 - $n),
};
