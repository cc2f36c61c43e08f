(ns jepsen.mynode.locks
  "Workloads at READ COMMITTED that only locks and constraints keep correct. Each ends by taking its locks once more, which
  fails if one is stuck."
  (:require [jepsen [checker :as checker]
                    [generator :as gen]]
            [jepsen.mynode.client :refer [client ok row rows]]
            [next.jdbc :as jdbc])
  (:import (java.sql Connection SQLException)
           (org.postgresql PGConnection PGNotification)))

(defn- pause
  "Sometimes waits while a lock is held, so that others queue behind it and faults hit it."
  []
  (Thread/sleep (long (rand-nth [0 0 0 0 5 20 100 1300]))))

(defn- done
  "The values of the successful operations with this function."
  [f history]
  (for [op history :when (and (= :ok (:type op)) (= f (:f op)))] (:value op)))

(defn- repeated [values] (for [[value times] (frequencies values) :when (< 1 times)] value))

(defn- workload
  "`anomalies` returns a map from names to what the history shows of each. The last operation is `{:f :last}`."
  [tables run generator anomalies]
  {:level "read committed"
   :client (client tables run)
   :generator generator
   :final-generator (gen/time-limit 60 (gen/until-ok (gen/delay 1 (repeat {:f :last}))))
   :checker (reify checker/Checker
              (check [_ _test history _opts]
                (if (empty? (done :last history))
                  {:valid? false :stuck true}
                  (let [found (into {} (for [[name cases] (anomalies history) :when (seq cases)] [name (take 8 cases)]))]
                    (assoc found :valid? (empty? found))))))})

;; A counter, and listeners who hear each of its values

(def ^:private counter-tables
  ["CREATE TABLE IF NOT EXISTS counter (id INT PRIMARY KEY, n INT)" "INSERT INTO counter VALUES (1, 0) ON CONFLICT DO NOTHING"])

(defn- add!
  "Adds one in a single statement, or by writing a constant under a lock. Returns the new value."
  [conn returning]
  (if (< (rand) 0.5)
    (:n (row conn (str "UPDATE counter SET n = n + 1 RETURNING " returning)))
    (jdbc/with-transaction [tx conn]
      (let [n (:n (row tx "SELECT n FROM counter FOR UPDATE"))]
        (pause)
        (:n (row tx (str "UPDATE counter SET n = ? RETURNING " returning) (inc n)))))))

(defn- counter-anomalies [history]
  (let [final (last (done :last history))
        outcomes (frequencies (for [op history :when (= :add (:f op))] (:type op)))]
    {:lost-updates (repeated (done :add history))
     :wrong-total (when-not (<= (:ok outcomes 0) final (- (:invoke outcomes 0) (:fail outcomes 0)))
                    [(assoc outcomes :final final)])}))

(defn- listen!
  "Listens for a while. `:first` and `:last` are the counter after LISTEN and at the end; `:last` is nil after an error."
  [^Connection conn]
  (with-open [conn conn]
    (rows conn "LISTEN counter")
    (let [read #(:n (row conn "SELECT n FROM counter"))
          heard (atom [])
          hear! #(->> (.getNotifications ^PGConnection (.unwrap conn PGConnection) 200)
                      (map (fn [^PGNotification each] (parse-long (.getParameter each))))
                      (swap! heard into))
          first (read)
          last (try (dotimes [_ 10] (hear!))
                    (let [newest (read)]
                      (dotimes [_ 25] (when (< (or (peek @heard) first) newest) (hear!)))
                      (read) ; a broken connection must say so
                      newest)
                    (catch SQLException _ nil))]
      {:first first :last last :heard @heard})))

(defn- gap? [{:keys [first last heard]}]
  (let [start (min (inc first) (get heard 0 (inc first)))
        end (+ start (count heard))]
    (or (not= heard (range start end)) (and last (<= end last)))))

(defn- counter-operations [returning]
  (fn [conn _test op]
    (ok (assoc op :value (case (:f op)
                           :add (add! conn returning)
                           :listen (listen! conn)
                           :last (:n (row conn "SELECT n FROM counter FOR UPDATE")))))))

(defn counter
  "All clients add to one row: no update is lost."
  [_opts]
  (workload counter-tables (counter-operations "n") (repeat {:f :add}) counter-anomalies))

(defn notifications
  "Each new value of the counter is sent to listeners, who hear all of them in order until their connection breaks."
  [_opts]
  (workload counter-tables
            (counter-operations "n, pg_notify('counter', n::text)")
            (gen/reserve 3 (repeat {:f :listen}) (repeat {:f :add}))
            #(assoc (counter-anomalies %) :gaps (filter gap? (done :listen %)))))

;; Constraints

(def ^:private changes
  {:open ["INSERT INTO flight VALUES (%1$d) ON CONFLICT DO NOTHING"]
   :book ["INSERT INTO passenger (flight, seat) VALUES (%1$d, %2$d)"]
   :move ["UPDATE passenger SET seat = %2$d WHERE flight = %1$d AND seat = 1 - %2$d"]
   :cancel ["DELETE FROM passenger WHERE flight = %1$d" "DELETE FROM flight WHERE id = %1$d"]})

(defn- violations [conn]
  (rows conn "SELECT flight, seat FROM passenger GROUP BY flight, seat
              HAVING count(*) > 1 OR flight NOT IN (SELECT id FROM flight)"))

(defn constraints
  "Flights come and go while passengers book seats: no passenger lacks a flight, and no seat has two."
  [_opts]
  (assoc (workload ["CREATE TABLE IF NOT EXISTS flight (id INT PRIMARY KEY)"
                    "CREATE TABLE IF NOT EXISTS passenger (flight INT REFERENCES flight, seat INT, UNIQUE (flight, seat))"]
                   (fn [conn _test {:keys [f value] :as op}]
                     (case f
                       :read (ok (assoc op :value (violations conn)))
                       :last (do (rows conn "SELECT id FROM flight FOR UPDATE") (ok (assoc op :value (violations conn))))
                       (do (jdbc/with-transaction [tx conn]
                             (doseq [sql (changes f)] (rows tx (apply format sql value)))
                             (pause))
                           (ok op))))
                   (fn [] {:f (rand-nth [:open :book :book :move :cancel :read]) :value [(rand-int 3) (rand-int 2)]})
                   (fn [history] {:violations (apply concat (concat (done :read history) (done :last history)))}))
         :refusals #{"23503" "23505"}))

;; A queue and a mutex

(defn- claim! [conn]
  (jdbc/with-transaction [tx conn]
    (when-let [{id :id} (row tx "SELECT id FROM job WHERE runs = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")]
      (pause)
      (rows tx "UPDATE job SET runs = runs + 1 WHERE id = ?" id)
      id)))

(defn queue
  "Workers take jobs with SKIP LOCKED: no job runs twice, and none is lost."
  [_opts]
  (workload ["CREATE TABLE IF NOT EXISTS job (id INT PRIMARY KEY, runs INT)"]
            (fn [conn _test {:keys [f value] :as op}]
              (ok (assoc op :value (case f
                                     :put (do (rows conn "INSERT INTO job VALUES (?, 0)" value) value)
                                     :claim (claim! conn)
                                     :last (into {} (map (juxt :id :runs)) (rows conn "SELECT id, runs FROM job FOR UPDATE"))))))
            (gen/mix [(map (fn [id] {:f :put :value id}) (range)) (repeat {:f :claim})])
            (fn [history]
              (let [runs (last (done :last history))
                    claimed (remove nil? (done :claim history))]
                {:lost (remove runs (done :put history))
                 :twice (concat (repeated claimed) (filter #(< 1 (runs %)) (keys runs)))
                 :not-run (remove #(pos? (runs % 0)) claimed)}))))

(defn- take-turn! [conn]
  (let [turn (:n (row conn "SELECT count(*) AS n FROM turn"))]
    (pause)
    (rows conn "INSERT INTO turn VALUES (?)" turn)
    turn))

(defn- with-transaction-lock [conn f]
  (jdbc/with-transaction [tx conn]
    (rows tx "SELECT pg_advisory_xact_lock(1)")
    (f tx)))

(defn- with-session-lock
  "Closing the connection releases the lock, also after an error."
  [^Connection conn f]
  (with-open [conn conn]
    (rows conn "SELECT pg_advisory_lock(1)")
    (f conn)))

(defn mutex
  "The holder of an advisory lock counts the turns so far and inserts the next: no turn is committed twice."
  [_opts]
  (workload ["CREATE TABLE IF NOT EXISTS turn (n INT)"]
            (fn [conn _test op]
              (ok (assoc op :value (case (:f op)
                                     :hold ((rand-nth [with-transaction-lock with-session-lock]) conn take-turn!)
                                     :last (with-transaction-lock conn #(mapv :n (rows % "SELECT n FROM turn")))))))
            (repeat {:f :hold})
            (fn [history] {:two-holders (repeated (last (done :last history)))})))
