fn quantity(text: &str) -> u8 {
    text.parse().unwrap()
}

fn item(items: &[u8], i: usize) -> u8 {
    items[i]
}

fn discount(coupon: Option<u8>) -> u8 {
    coupon.expect("the coupon was validated")
}

fn main() {
    let args: Vec<String> = std::env::args().collect();
    let n: usize = args[2].parse().unwrap();
    match args[1].as_str() {
        "digit" => quantity(&format!("x{n}")),
        "overflow" => quantity(&format!("90{n}")),
        "index" => item(&vec![0; n], n + 2),
        "config" => std::fs::read(format!("/srv/shop/{n}.toml")).unwrap()[0],
        _ => discount(None),
    };
}
