require "json"

N = ARGV[1].to_i

def field(order, name) = order.fetch(name)

def share(total) = total / 0

def import
  JSON.parse("<p>#{N}</p>")
rescue JSON::ParserError
  raise "import #{N} failed"
end

case ARGV[0]
when "no_sku" then field({ id: N }, :sku)
when "no_price" then field({ id: N }, :price)
when "zero" then share(N)
when "json" then import
else [nil][N].upcase
end
