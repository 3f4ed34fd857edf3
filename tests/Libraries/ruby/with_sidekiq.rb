# The arguments are the name of a scenario and the ports of three nodes. The scenario "work" runs a worker at the first port.
require "sidekiq"
require "sidekiq/api"

PATIENCE = 120
SCENARIO, *PORTS = ARGV
$stdout.sync = true
Redis.silence_deprecations = true

require "sidekiq/cli" if SCENARIO == "work"
Sidekiq.redis = {url: "redis://127.0.0.1:#{PORTS[0]}/0", network_timeout: PATIENCE, pool_timeout: PATIENCE, size: 16}
Sidekiq.logger.level = Logger::ERROR
Sidekiq.options.merge!(poll_interval_average: 0.2, dead_max_jobs: 100)

class Count
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(name, failures = 0)
    raise "on purpose" if Sidekiq.redis { |redis| redis.hincrby("runs", name, 1) } <= failures
  end
end

def check(actual, expected)
  raise "#{actual.inspect} is not #{expected.inspect}" unless actual == expected
end

def wait_until(what)
  deadline = Process.clock_gettime(Process::CLOCK_MONOTONIC) + PATIENCE
  until yield
    raise "#{PATIENCE} s have passed before #{what}" if Process.clock_gettime(Process::CLOCK_MONOTONIC) > deadline
    sleep 0.05
  end
end

def runs = Sidekiq.redis { |redis| redis.hgetall("runs") }.transform_values(&:to_i)

def count_runs = Sidekiq.redis { |redis| redis.hlen("runs") }

# Runs a worker at each node. The workers must stop in order afterwards.
def with_workers
  Sidekiq.redis { |redis| redis.del("runs") }
  Sidekiq::Stats.new.reset
  workers = PORTS.map { |port| Process.spawn(RbConfig.ruby, __FILE__, "work", port) }
  wait_until("the workers sign on") { Sidekiq::ProcessSet.new.size == PORTS.size }
  yield
  Process.kill("TERM", *workers)
  check(Process.wait2(workers.pop)[1].exitstatus, 0) until workers.empty?
  check(Sidekiq::ProcessSet.new.size, 0)
ensure
  workers&.each { |worker| Process.kill("KILL", worker) }
end

def work
  cli = Sidekiq::CLI.instance
  cli.parse(["--require", File.expand_path(__FILE__), "--concurrency", "8", "--environment", "production"])
  cli.run(boot_app: false)
end

def life
  puts "Sidekiq #{Sidekiq::VERSION}"
  dead = Sidekiq::DeadSet.new
  with_workers do
    100.times { |i| Count.perform_async("plain #{i}") }
    Count.perform_in(1, "scheduled")
    Count.perform_async("retried", 1)
    Count.set(retry: 0).perform_async("dead", 1)
    check(Sidekiq::ScheduledSet.new.find_job(Count.perform_in(3600, "deleted")).delete, true)
    wait_until("a job dies") { dead.size == 1 }
    dead.retry_all
    wait_until("all jobs run") { runs.values.sum >= 105 }
  end
  check([runs.size, runs.reject { |_, count| count == 1 }], [103, {"retried" => 2, "dead" => 2}])
  stats = Sidekiq::Stats.new
  check([stats.enqueued, stats.scheduled_size, stats.retry_size, stats.dead_size, stats.failed], [0, 0, 0, 0, 2])
end

# Workers run a backlog of 20,000 jobs. The next dead job trims as many dead ones, and as many waiting and scheduled jobs are cleared.
def history
  names = Array.new(20_000) { |i| ["job #{i}"] }
  dead = Sidekiq::DeadSet.new
  Count.perform_bulk(names)
  Sidekiq.redis { |redis| redis.zadd("dead", Sidekiq::Queue.new.map { |job| [Time.now.to_f, job.value] }) }
  check(dead.size, names.size)
  with_workers do
    (1000..names.size).step(1000) { |count| wait_until("#{count} jobs run") { count_runs >= count } }
    Count.set(retry: 0).perform_async("dead", 1)
    wait_until("the dead jobs are trimmed") { dead.size <= 100 }
  end
  check(runs.values.uniq, [1])

  Count.perform_bulk(names)
  names.each_slice(1000) { |slice| Sidekiq::Client.push_bulk("class" => Count, "args" => slice, "at" => Time.now.to_f + 3600) }
  sets = [Sidekiq::Queue.new, Sidekiq::ScheduledSet.new]
  check(sets.map(&:count), [names.size, names.size])
  [*sets, dead].each(&:clear)
  check(Sidekiq.redis { |redis| redis.exists?("queue:default", "schedule", "dead") }, false)
end

send(SCENARIO)
