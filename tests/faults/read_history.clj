;; Reads a history.edn as Jepsen does, checks that its operations pair up and end with a poll, and prints the function of each.
(require '[clojure.edn :as edn] '[clojure.java.io :as io])

(defn step
  "Takes the invocation that each process has in flight, or :ended, and returns that map after the operation."
  [processes {:keys [type process f value] :as op}]
  (let [expected (when-not (= type :invoke) f)]
    (if (= process :nemesis)
      (do (assert (= type :info) op) processes)
      (do (assert (= (:f (processes process) (processes process)) expected) op)
          (assert (or (not= type :fail) (= value (:value (processes process)))) op)
          (assoc processes process (case type :invoke op, (:ok :fail) nil, :info :ended))))))

(with-open [in (java.io.PushbackReader. (io/reader (first *command-line-args*)))]
  (let [history (vec (take-while some? (repeatedly #(edn/read {:eof nil} in))))]
    (assert (= (map :index history) (range (count history))))
    (assert (= :poll (:f (peek history))))
    (assert (apply <= (map :time history)))
    (assert (every? #{:ended} (remove nil? (vals (reduce step {} history)))))
    (print (apply str (map #(str (name (:f %)) "\n") history)))
    (flush)))
